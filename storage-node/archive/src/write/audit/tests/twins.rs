//! Two copies of one node start, write and restart, while the store takes their requests in any order and after any delay.
//!
//! `STRATA_SEEDS=10000` plays so many schedules.

use super::*;
use crate::store::faulty_draws;

/// Who waits for an answer.
#[derive(Clone, Copy)]
enum Asker {
    Archive(CallId),
    Audit(CallId),
    Put,
}

/// A node that drives the audit and the archive as a leader of the first shard does.
struct Twin {
    /// On disk.
    agreed: ClusterDocument,
    /// On disk. The term of an entry is the boot id of the process that wrote it.
    log: Vec<Entry>,
    /// The last index that a client was told is archived.
    archived: u64,
    life: u64,
    archive: Archive,
    audit: Option<Task<Verdict>>,
    /// Whether it neither audits nor publishes, and has not halted.
    is_idle: bool,
    /// The next audit takes this document for abandoned: safety must not depend on how long a leader waits.
    rival: Option<Arc<ClusterDocument>>,
    outbox: Vec<(Asker, Request)>,
}

impl Twin {
    fn start(agreed: ClusterDocument, log: Vec<Entry>, archived: u64, life: u64) -> Twin {
        let archive = Archive::new(ArchiveSettings {
            place: place(),
            layout: layout(),
            cluster: owner(INCARNATION).cluster,
            incarnation: INCARNATION,
            life: LifeId(life),
            flush_interval_ms: 0,
            local_log_bound_bytes: u64::MAX,
            when_full: WhenFull::RefuseWrites,
        });
        let mut twin = Twin { audit: None, is_idle: true, rival: None, agreed, log, archived, life, archive, outbox: Vec::new() };
        twin.begin_audit();
        let position = Position { index: archived, ..Position::default() };
        twin.tell(0, ArchiveEvent::Lead { shard: SHARD, fork_epoch: 0, archived: position, committed: archived, bytes: 0 });
        twin
    }

    fn restarted(&self, life: u64) -> Twin {
        Twin::start(self.agreed.clone(), self.log.clone(), self.archived, life)
    }

    fn write(&mut self, now_ms: u64) {
        self.log.push(Entry { term: self.life, ..entry(self.log.len() as u64 + 1, now_ms, "write") });
        self.tell(now_ms, ArchiveEvent::Committed { shard: SHARD, entries: self.log.clone() });
    }

    fn tell(&mut self, now_ms: u64, event: ArchiveEvent) {
        for effect in self.archive.step(now_ms, event) {
            match effect {
                ArchiveEffect::Call(call) => self.outbox.push((Asker::Archive(call.id), call.request)),
                ArchiveEffect::Archived { position, .. } => self.archived = position.index,
                _ => {}
            }
        }
    }

    fn begin_audit(&mut self) {
        (self.audit, self.is_idle) = (Some(audit_task(Subject { abandoned: self.rival.clone(), ..subject(&self.agreed) })), false);
    }

    fn step_audit(&mut self, now_ms: u64, answer: Option<(CallId, Answered)>) {
        let Some(audit) = &mut self.audit else { return };
        self.outbox.extend(audit.step(now_ms, answer.into()).into_iter().map(|call| (Asker::Audit(call.id), call.request)));
        let Some(verdict) = audit.finished().cloned() else { return };
        self.audit = None;
        if let Verdict::Contested(rival) = &verdict {
            self.rival = Some(rival.clone());
        }
        self.is_idle = !matches!(verdict, Verdict::Current(_));
        let Verdict::Current(found) = verdict else { return };
        if found.ends.entries.values().any(|end| self.log.get(end.index as usize - 1).is_none_or(|own| own.term != end.term)) {
            return self.tell(now_ms, ArchiveEvent::Halt);
        }
        if !found.is_uploaded {
            self.outbox.push((Asker::Put, Request::put(key(self.agreed.number), self.agreed.encode())));
        } else if found.is_settled && self.agreed.names(LifeId(self.life)) {
            self.is_idle = true;
            self.tell(now_ms, ArchiveEvent::Registered);
            self.tell(now_ms, ArchiveEvent::Compared { shard: SHARD });
        } else {
            self.agreed = registering(&self.agreed, self.life, &found.seals);
            self.begin_audit();
        }
    }

    fn answer(&mut self, now_ms: u64, asker: Asker, answered: Answered) {
        match asker {
            Asker::Archive(id) => self.tell(now_ms, ArchiveEvent::Answered { id, answered }),
            Asker::Audit(id) => self.step_audit(now_ms, Some((id, answered))),
            Asker::Put => self.begin_audit(),
        }
    }
}

/// Plays one schedule, and returns which twins may write at its end. With `retries`, a fenced twin audits again.
fn play(seed: u64, retries: bool) -> Vec<bool> {
    let ((world, first), mut draw) = (archive(0), faulty_draws(seed));
    let (mut twins, mut logs) = (vec![Twin::start(first, Vec::new(), 0, 2)], BTreeMap::new());
    let (copied_at, write_period, mut in_flight) = (draw(2) * draw(150), 3 + draw(60), Vec::new());
    let mut puts = Vec::new();
    for turn in 0..700 {
        let (now_ms, is_calm) = (turn * 50, turn >= 400);
        if turn == copied_at {
            twins.push(twins[0].restarted(3 + 3 * turn));
        }
        for (twin, next_life) in twins.iter_mut().zip(4 + 3 * turn..) {
            if !is_calm && draw(300) == 0 {
                *twin = twin.restarted(next_life);
            }
            if !is_calm && draw(write_period) == 0 {
                twin.write(now_ms);
                logs.insert(twin.life, twin.log.clone());
            }
            twin.tell(now_ms, ArchiveEvent::Tick);
            if retries && turn % 40 == 0 && twin.is_idle && !twin.archive.may_write() {
                twin.begin_audit();
            }
            twin.step_audit(now_ms, None);
            for (asker, request) in twin.outbox.drain(..) {
                let delay = if !is_calm && request.is_write() && draw(4) == 0 { draw(150) } else { draw(2) };
                in_flight.push((turn + delay, twin.life, asker, request));
            }
        }
        for (_, life, asker, request) in in_flight.extract_if(.., |(due, ..)| *due <= turn) {
            puts.extend(request.is_write().then(|| format!("turn {turn}: process {life:x} puts {}", request.key())));
            let answered = world.bucket.answer(now_ms, request).result;
            twins.iter_mut().filter(|twin| twin.life == life).for_each(|twin| twin.answer(now_ms, asker, answered.clone()));
        }
        if turn % 50 == 49 {
            let sources = restored(&world).unwrap_or_else(|error| panic!("seed {seed}, turn {turn}: {error}, after {puts:#?}"));
            let state: Vec<Entry> = sources.iter().enumerate().map(|(place, life)| logs[life][place].clone()).collect();
            assert!(twins.iter().any(|twin| twin.log.starts_with(&state)), "seed {seed}, turn {turn}: two histories are mixed");
            let is_kept = |twin: &Twin| state.starts_with(&twin.log[..twin.archived as usize]);
            assert!(twins.iter().all(is_kept), "seed {seed}, turn {turn}: an archived write is lost");
        }
    }
    twins.iter().map(|twin| twin.archive.may_write()).collect()
}

#[expect(clippy::disallowed_methods, reason = "whoever runs the test chooses its length")]
fn seeds() -> u64 {
    std::env::var("STRATA_SEEDS").map_or(100, |count| count.parse().expect("STRATA_SEEDS is a number"))
}

#[test]
fn all_that_either_twin_has_confirmed_can_be_restored_and_at_most_one_goes_on() {
    let outcomes: BTreeSet<Vec<bool>> = (0..seeds()).chain([3_166]).map(|seed| play(seed, seed % 2 == 1)).collect();
    assert!(!outcomes.contains(&vec![true, true]));
    assert!(outcomes.contains(&vec![true, false]) && outcomes.contains(&vec![false, true]), "either can win: {outcomes:?}");
}
