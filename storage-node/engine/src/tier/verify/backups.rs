//! What the backups of a path are worth.

use super::{Ask, SEGMENTS_FILE, Verifier};
use crate::tier::{
    Entry,
    layout::Name,
    log_object::Footer,
    restore::{Head, Plan, RunPlace},
    survey::Survey,
};
use strata_base::IncarnationId;

/// A backup that the bucket records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BackupRestorable {
    /// The name that restores it.
    pub name: String,
    /// The incarnation that it was made of.
    pub incarnation: IncarnationId,
    /// Its moment, in milliseconds since the Unix epoch.
    pub time_ms: u64,
    /// The bytes of its checkpoints and log, without cold values; or why it cannot be restored.
    pub bytes: Result<u64, String>,
}

impl Verifier {
    /// Notes what backups name and the survey did not find, and asks for the segment rows of their checkpoints.
    pub(super) fn follow_backups(&mut self) {
        let Some(survey) = self.surveyor.finished() else { return };
        for (at, found) in survey.incarnations.iter().filter(|(at, _)| survey.is_here(at)) {
            let incarnation = at.incarnation;
            let unread = found.held.log.iter().filter(|(_, footer)| footer.is_none());
            let mut lost: Vec<Name> = unread.map(|((life, seq), _)| Name::Log(incarnation, *life, *seq)).collect();
            for backup in found.backups() {
                for (&shard, &number) in &backup.checkpoints {
                    let Some(document) = found.checkpoint(shard, number) else {
                        lost.push(Name::Checkpoint(incarnation, shard, number));
                        continue;
                    };
                    if let Some(file) = document.files.iter().find(|file| file.name == SEGMENTS_FILE) {
                        let key = self.layout.key(Name::File(incarnation, file.object, file.kind()));
                        self.queue.push_back((Ask::Rows { key, incarnation, backup_ms: Some(backup.time_ms) }, 0));
                    }
                }
            }
            self.missing.extend(lost.into_iter().map(|name| self.layout.key(name)).filter(|key| !self.damaged.contains_key(key)));
        }
    }

    /// Takes from a log object the segment rows that backups replay, and the runs in which they end.
    pub(super) fn read_for_backups(&mut self, footer: &Footer, runs: &[Vec<Entry>]) {
        let at = self.home(footer.at.incarnation);
        let Some(found) = self.surveyor.finished().and_then(|survey| survey.incarnations.get(&at)) else { return };
        for (number, (run, entries)) in footer.runs.iter().zip(runs).enumerate() {
            for backup in found.backups().iter().filter(|backup| run.first_hlc.millis() <= backup.time_ms) {
                let Some(base) = backup.checkpoints.get(&run.shard).and_then(|base| found.checkpoint(run.shard, *base)) else { continue };
                let behind = &entries[entries.partition_point(|entry| entry.index <= base.at.index)..];
                let payloads = behind.iter().take_while(|entry| entry.hlc.millis() <= backup.time_ms).map(|entry| &entry.payload);
                self.rows.add(at.incarnation, Some(backup.time_ms), payloads.flat_map(self.decoder.of_entry));
                if run.last_hlc.millis() > backup.time_ms {
                    let place = RunPlace { at: at.clone(), object: footer.at, run: number };
                    self.heads.insert(place, entries.iter().map(Head::from).collect());
                }
            }
        }
    }

    pub(super) fn backups(&self, survey: &Survey) -> Vec<BackupRestorable> {
        let mut backups = Vec::new();
        for (at, found) in survey.incarnations.iter().filter(|(at, _)| survey.is_here(at)) {
            backups.extend(found.backups().iter().map(|backup| BackupRestorable {
                name: backup.name.clone(),
                incarnation: at.incarnation,
                time_ms: backup.time_ms,
                bytes: self.plan(survey, at.incarnation, &backup.into()).and_then(|plan| bytes_if_whole(&plan)),
            }));
        }
        backups.sort_by_key(|backup| backup.time_ms);
        backups
    }
}

/// A backup whose log ends at a gap is not what was backed up.
fn bytes_if_whole(plan: &Plan) -> Result<u64, String> {
    match plan.shards.iter().find(|shard| shard.gap.is_some()) {
        Some(torn) => Err(format!("the log of shard {} has a gap after entry {}, so writes may be missing", torn.shard, torn.cut.index)),
        None => Ok(plan.file_bytes() + plan.log_bytes()),
    }
}
