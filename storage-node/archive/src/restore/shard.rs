//! The plan of one shard.

use super::{Heads, Options, PlanError, RunPlace, Selection, ShardPlan, Step, Target};
use crate::{
    Cut,
    format::{
        documents::{CheckpointDocument, ClusterDocument, ParentReference},
        layout::{LifeId, Name},
    },
    read::{
        lineage::{self, Stretch},
        survey::{IncarnationSurvey, LifeSurvey, Limit, Lost, Span, Survey},
    },
};
use std::collections::BTreeSet;
use strata_base::{Hlc, ShardId, SlotRange, TableId};

type Base = Option<(ParentReference, CheckpointDocument)>;

pub(super) struct Scope<'a> {
    pub(super) survey: &'a Survey,
    pub(super) target: &'a Target,
    pub(super) options: &'a Options,
    pub(super) heads: &'a Heads,
    pub(super) past: &'a [Stretch],
    pub(super) shard: ShardId,
}

/// The runs that must be read before the plan is possible.
type Need = BTreeSet<RunPlace>;

impl Scope<'_> {
    pub(super) fn plan(&self, table: TableId, slots: SlotRange) -> Result<Result<ShardPlan, Need>, PlanError> {
        self.check_added()?;
        let pieces = self.pieces();
        let base = self.base(&pieces)?;
        let start = base.as_ref().map_or(self.start(), |(_, document)| document.at);
        let (mut steps, torn) = contiguous(&pieces, start.index);
        let reached = steps.last().map_or(start.index, |step| step.to);
        if base.is_none() {
            self.check_freed(reached)?;
        }
        let cut = match self.cut(&pieces, start, &mut steps) {
            Ok(Ok(cut)) => cut,
            Ok(Err(need)) => return Ok(Err(need)),
            Err(error) => return Err(if self.options.accept_damage { error } else { self.check_damage(start.hlc).err().unwrap_or(error) }),
        };
        let compared = self.check_history(&pieces, start, cut)?;
        if !compared.is_empty() {
            return Ok(Err(compared));
        }
        let by_end = self.is_whole_by_end(cut.index, reached);
        // Where the log goes on behind the cut, nothing is missing before it.
        let is_whole = by_end.unwrap_or(cut.index < reached);
        let mut doubt = None;
        if !is_whole && cut.index == reached && !matches!(self.target, Target::Cuts(_)) && !self.options.accept_damage {
            // The log is whole up to the cut, so an object from before it can have lost only entries of other shards.
            let since = if self.options.shards == Selection::All { start.hlc } else { cut.hlc };
            self.check_damage(since)?;
            // What is left may have held the next entry. As a gap, that is for people to accept.
            let may_lack_entry = self.losses(since).next().is_some() || self.may_go_on_in_lost_end(steps.last());
            doubt = may_lack_entry.then_some((reached, reached + 2));
            self.check_seals(steps.last())?;
        }
        if by_end == Some(false) || self.may_be_outdated(is_whole) {
            doubt = Some((cut.index, cut.index + 2));
        }
        if base.is_none() {
            self.check_beginning(reached)?;
        }
        let is_hole_later = is_whole || cut.index < reached || self.ends_with_backup(&pieces, reached);
        let gap = if is_hole_later { None } else { torn.or_else(|| self.known_behind(reached)) };
        Ok(Ok(ShardPlan { shard: self.shard, table, slots, base, steps, cut, gap: gap.or(doubt) }))
    }

    /// The latest moment of which the survey has seen a write.
    pub(super) fn end(&self) -> Hlc {
        let of_log = self.pieces().into_iter().filter(|piece| piece.to == piece.run.last).map(|piece| piece.run.last_hlc);
        let of_origins = self.past.iter().filter_map(|stretch| stretch.origin).map(|origin| origin.cut.hlc);
        of_log.chain(of_origins).chain(self.checkpoints().map(|(_, document)| document.at.hlc)).max().unwrap_or_default()
    }

    /// What only a later checkpoint has: nobody can tell which of it came before the target.
    fn known_behind(&self, reached: u64) -> Option<(u64, u64)> {
        let behind = self.checkpoints().map(|(_, document)| document.at.index).filter(|index| *index > reached).min()?;
        Some((reached, behind + 1))
    }

    /// Where the shard began empty.
    fn start(&self) -> Cut {
        self.past.first().map_or(Cut::default(), |oldest| oldest.start)
    }

    /// The last moment that counts, and the last index.
    fn bounds(&self) -> Result<(Hlc, u64), PlanError> {
        let Limit { until, last } = self.target.limit(self.shard).ok_or(PlanError::ShardNotNamed { shard: self.shard })?;
        Ok((until, last))
    }

    /// All checkpoints on the shard's past, with their places.
    fn checkpoints(&self) -> impl Iterator<Item = (&Stretch, &CheckpointDocument)> {
        self.past.iter().flat_map(|stretch| {
            let found = self.survey.incarnations.get(&stretch.at).and_then(|found| found.checkpoints.get(&stretch.shard));
            let documents = found.into_iter().flat_map(|documents| documents.values());
            documents.filter(|document| stretch.has_checkpoint_at(document.at)).map(move |document| (stretch, document))
        })
    }

    fn base(&self, pieces: &[Step]) -> Result<Base, PlanError> {
        if let Target::Backup { checkpoints, .. } = self.target {
            let checkpoints = self.recorded().map_or(checkpoints, |(.., backup)| &backup.checkpoints);
            let number = checkpoints.get(&self.shard).ok_or(PlanError::ShardNotNamed { shard: self.shard })?;
            let own = self.past.last().ok_or(PlanError::ShardNotNamed { shard: self.shard })?;
            let found = self.checkpoints().find(|(stretch, document)| *stretch == own && document.number == *number);
            let found = found.map(|(_, document)| document).or_else(|| self.recorded()?.1.checkpoint(own.shard, *number));
            let (until, may_be_replaced) = (self.bounds()?.0, self.recorded().is_some_and(|(_, found, _)| found.is_newest_lost));
            let later = self.checkpoints().filter(|(stretch, _)| may_be_replaced && *stretch == own).map(|(_, document)| document);
            let found =
                found.or_else(|| later.filter(|later| later.number > *number && later.at.hlc <= until).max_by_key(|later| later.number));
            let document = found.ok_or_else(|| self.unreadable(&own.at, Name::Checkpoint(own.at.incarnation, own.shard, *number)))?;
            return Ok(Some((own.at.clone(), document.clone())));
        }
        let (until, last) = self.bounds()?;
        let reachable = self.checkpoints().filter(|(_, document)| document.at.hlc <= until && document.at.index <= last);
        let reachable = reachable.chain(self.held_base(pieces, until, last));
        let newest = reachable.max_by_key(|(_, document)| (document.at.index, document.at.fork_epoch, document.number));
        if !self.options.accept_damage {
            self.check_kept(newest.map(|(stretch, _)| stretch))?;
        }
        Ok(newest.map(|(stretch, document)| (stretch.at.clone(), document.clone())))
    }

    /// Where the archive was trimmed, the log before the first checkpoint that is kept is gone: without that one, nothing of this stretch can be reached.
    fn check_kept(&self, base: Option<&Stretch>) -> Result<(), PlanError> {
        for stretch in self.past.iter().rev().take_while(|stretch| Some(*stretch) != base) {
            let Some(found) = self.survey.incarnations.get(&stretch.at) else { continue };
            let kept = found.newest().and_then(|newest| newest.retention.as_ref()?.checkpoints.get(&stretch.shard));
            let is_there = |number: &u64| found.checkpoints.get(&stretch.shard).is_some_and(|known| known.contains_key(number));
            if let Some(number) = kept.filter(|number| !is_there(number)) {
                return Err(self.unreadable(&stretch.at, Name::Checkpoint(stretch.at.incarnation, stretch.shard, *number)));
            }
        }
        Ok(())
    }

    /// The error for an object that the survey does not have.
    pub(super) fn unreadable(&self, at: &ParentReference, name: Name) -> PlanError {
        let key = at.path.key(name);
        match self.survey.damaged.get(&(at.place.clone(), key.clone())) {
            Some(what) => PlanError::Damaged { key, what: what.clone() },
            None => PlanError::Missing { key },
        }
    }

    fn lives(&self) -> impl Iterator<Item = (&Stretch, &LifeSurvey, LifeId)> {
        self.past.iter().flat_map(|stretch| {
            let lives = self.survey.incarnations.get(&stretch.at).into_iter().flat_map(|found| &found.lives);
            lives.map(move |(life, survey)| (stretch, survey, *life))
        })
    }

    /// Everything of the log that counts, as steps of whole runs cut to the stretches they count in.
    fn pieces(&self) -> Vec<Step> {
        let of_stretch = |stretch: &Stretch| self.survey.incarnations.get(&stretch.at).map(|found| pieces_of(found, stretch));
        // Stretches follow each other, so the pieces stay sorted.
        self.past.iter().filter_map(of_stretch).flatten().collect()
    }

    /// Drops what lies behind a moment or an index.
    fn truncate(&self, steps: &mut Vec<Step>, until: Hlc, last: u64) -> Result<(), Need> {
        let mut kept = 0;
        for step in steps.iter_mut() {
            if step.from > last || ((step.from == step.run.first || step.is_folded()) && step.run.first_hlc > until) {
                break;
            }
            step.to = step.to.min(last);
            kept += 1;
            if step.run.last_hlc > until {
                let Some(heads) = self.heads.get(&step.place) else { return Err(BTreeSet::from([step.place.clone()])) };
                let inside = heads.iter().filter(|head| (step.from..=step.to).contains(&head.index));
                let end = inside.take_while(|head| head.hlc <= until).last();
                match end {
                    None => kept -= 1,
                    Some(head) if head.index == step.to => continue,
                    Some(head) => step.to = head.index,
                }
                break;
            }
        }
        steps.truncate(kept);
        Ok(())
    }

    /// Older builds could upload entries a second time, with too late a time. So the steps go on while any copy of the next entry is in time.
    fn extend_by_copies(&self, pieces: &[Step], start: Cut, steps: &mut Vec<Step>, until: Hlc) -> Result<(), Need> {
        for piece in pieces.iter().filter(|piece| until < Hlc::MAX && piece.run.first_hlc <= until) {
            let next = steps.last().map_or(start.index, |step| step.to) + 1;
            if (piece.from..=piece.to).contains(&next) {
                let mut copy = vec![Step { from: next, ..piece.clone() }];
                self.truncate(&mut copy, until, u64::MAX)?;
                steps.append(&mut copy);
            }
        }
        Ok(())
    }

    /// Cuts the steps where the target ends.
    fn cut(&self, pieces: &[Step], start: Cut, steps: &mut Vec<Step>) -> Result<Result<Cut, Need>, PlanError> {
        let (until, last) = self.bounds()?;
        if let Err(need) = self.truncate(steps, until, last).and_then(|()| self.extend_by_copies(pieces, start, steps, until)) {
            return Ok(Err(need));
        }
        let cut = match steps.last() {
            None => start,
            Some(step) => match self.position(step) {
                Some(cut) => cut,
                None => return Ok(Err(BTreeSet::from([step.place.clone()]))),
            },
        };
        let is_in_other_copy = |wanted: Cut| {
            let copies = pieces.iter().filter(|piece| (piece.from..=piece.to).contains(&cut.index));
            wanted.hlc < cut.hlc && wanted == Cut { hlc: wanted.hlc, ..cut } && copies.count() > 1
        };
        match self.target {
            Target::Cuts(cuts) => match cuts.get(&self.shard) {
                Some(wanted) if *wanted == cut || is_in_other_copy(*wanted) => Ok(Ok(*wanted)),
                Some(wanted) => Err(PlanError::CutUnreachable { shard: self.shard, cut: *wanted, reached: cut.index }),
                None => Err(PlanError::ShardNotNamed { shard: self.shard }),
            },
            _ => Ok(Ok(cut)),
        }
    }

    /// The position of a step's last entry, where it is known.
    fn position(&self, step: &Step) -> Option<Cut> {
        let run = &step.run;
        let (term, hlc) = if step.to == run.last {
            (run.last_term, run.last_hlc)
        } else {
            self.heads.get(&step.place)?.iter().find(|head| head.index == step.to).map(|head| (head.term, head.hlc))?
        };
        Some(Cut { fork_epoch: run.fork_epoch, index: step.to, term, hlc })
    }

    /// The checkpoint of an idle shard reaches back to before the archive was added, but the tables of that time are unknown.
    fn check_added(&self) -> Result<(), PlanError> {
        let (Target::Time(target_ms), Some(oldest)) = (self.target, self.past.first()) else { return Ok(()) };
        let earliest_ms = oldest.start.hlc.millis();
        if oldest.is_added() && *target_ms < earliest_ms {
            return Err(PlanError::TooEarly { shard: self.shard, earliest_ms, target_ms: *target_ms });
        }
        Ok(())
    }

    /// Of an expired incarnation only the origin of its child is left. That bears a time above the floor if clocks were set back.
    fn check_freed(&self, reached: u64) -> Result<(), PlanError> {
        let is_expired = |at: &ParentReference| self.survey.incarnations.get(at).is_some_and(IncarnationSurvey::is_expired);
        let continues_expired = |stretch: &Stretch| stretch.origin.is_some() && stretch.parent.as_ref().is_some_and(is_expired);
        let Some(child) = self.past.iter().rposition(continues_expired) else { return Ok(()) };
        // A later restore may have gone back before that origin.
        let origins = self.past[child..].iter().filter_map(|stretch| stretch.origin);
        match (self.target, origins.map(|origin| origin.cut).min_by_key(|cut| cut.hlc)) {
            (&Target::Time(target_ms), Some(earliest)) if target_ms < earliest.hlc.millis() && reached < earliest.index => {
                Err(PlanError::TooEarly { shard: self.shard, earliest_ms: earliest.hlc.millis(), target_ms })
            }
            _ => Ok(()),
        }
    }

    /// Without a base the shard began empty. Where a later checkpoint knows more than the log reaches, the log's beginning is gone.
    fn check_beginning(&self, reached: u64) -> Result<(), PlanError> {
        if let Some(oldest) = self.past.first() {
            lineage::require_parent(self.survey, oldest)?;
            // What was loaded is in no log.
            if oldest.origin.is_none() && oldest.start.hlc != Hlc::ZERO {
                let first = self.checkpoints().find(|(stretch, document)| stretch.is_added() && document.number == 0);
                let earliest_ms = first.map_or(oldest.start.hlc, |(_, document)| document.at.hlc).millis();
                return Err(match (self.target, self.unreadable(&oldest.at, Name::Checkpoint(oldest.at.incarnation, oldest.shard, 0))) {
                    (&Target::Time(target_ms), _) if target_ms < earliest_ms => {
                        PlanError::TooEarly { shard: self.shard, earliest_ms, target_ms }
                    }
                    (_, PlanError::Missing { key }) if oldest.is_added() => PlanError::Unfinished { shard: self.shard, key },
                    (_, unreadable) => unreadable,
                });
            }
        }
        let earliest = self.checkpoints().map(|(_, document)| document.at).min_by_key(|at| at.index);
        match (self.target, earliest) {
            (Target::Time(target_ms), Some(at)) if reached == self.start().index && at.index > reached => {
                Err(PlanError::TooEarly { shard: self.shard, earliest_ms: at.hlc.millis(), target_ms: *target_ms })
            }
            _ => Ok(()),
        }
    }

    /// Refuses a log that ends before its seal, unless a process that ran longer has continued the shard. `last` is the shard's last step.
    fn check_seals(&self, last: Option<&Step>) -> Result<(), PlanError> {
        let Some((at, found)) = self.past.last().and_then(|own| self.survey.incarnations.get_key_value(&own.at)) else { return Ok(()) };
        let seals = found.newest().map(ClusterDocument::seals).unwrap_or_default();
        let writer = last.filter(|step| step.place.at == *at).map(|step| step.place.object.life);
        for seal in seals.iter().skip_while(|seal| writer.is_some_and(|writer| writer != seal.life)) {
            let lost = found.lives.get(&seal.life).and_then(|log| log.lost_end(seal.objects));
            // What followed a backup may be trimmed, so the losses of other processes are at most a gap.
            if let Some(lost) = lost.filter(|lost| !self.is_after_backup(lost) && (self.recorded().is_none() || writer == Some(seal.life)))
            {
                return Err(self.unreadable(at, Name::Log(at.incarnation, seal.life, lost.seqs.start)));
            }
        }
        Ok(())
    }

    /// Refuses what may be lost in damaged or missing objects: all but those that hold nothing later than the base.
    fn check_damage(&self, base: Hlc) -> Result<(), PlanError> {
        self.check_held_log(base)?;
        let Some((stretch, life, lost)) = self.losses(base).find(|(.., lost)| !self.may_spare_backup(lost)) else { return Ok(()) };
        Err(self.unreadable(&stretch.at, Name::Log(stretch.at.incarnation, life, lost.seqs.start)))
    }

    /// The lost objects that may hold entries between a moment and the target.
    fn losses(&self, since: Hlc) -> impl Iterator<Item = (&Stretch, LifeId, &Lost)> {
        let is_unharmed =
            |life| self.recorded().is_some_and(|(_, found, backup)| found.unharmed_until_ms.get(&life) >= Some(&backup.time_ms));
        let lives = self.lives().filter(move |(.., life)| !is_unharmed(*life));
        let all = lives.flat_map(|(stretch, survey, life)| survey.lost().iter().map(move |lost| (stretch, life, lost)));
        all.filter(move |(.., lost)| lost.made_behind.is_none_or(|made| made > since) && !self.is_after_backup(lost))
    }

    /// Whether nothing ties a loss to the backup that is the target. The first objects of a life have no earlier one to date them, and without
    /// the newest document, objects that were trimmed look lost.
    fn may_spare_backup(&self, lost: &Lost) -> bool {
        self.recorded().is_some_and(|(_, found, backup)| {
            let may_be_later = lost.made_behind.is_none_or(|made| made.millis() > backup.recorded_ms);
            found.is_newest_lost || (lost.made_before == Hlc::ZERO && may_be_later)
        })
    }
}

/// The log of a stretch, as steps of whole spans cut to what counts, by their first index and the longest first.
pub(crate) fn pieces_of(found: &IncarnationSurvey, stretch: &Stretch) -> Vec<Step> {
    let piece = |Span { object, number, last_seq, run, .. }: Span| {
        let (after, until) = stretch.bounds_of(run.fork_epoch)?;
        let (from, to) = (run.first.max(after + 1), run.last.min(until));
        (from <= to).then(|| Step { place: RunPlace { at: stretch.at.clone(), object, run: number }, last_seq, run, from, to })
    };
    let mut pieces: Vec<Step> = found.spans(stretch.shard).filter_map(piece).collect();
    pieces.sort_by(|one, other| (one.from, other.to, &one.place).cmp(&(other.from, one.to, &other.place)));
    pieces
}

/// The steps that follow `start` without a gap, each index once; and the gap behind them, if anything lies beyond.
pub(crate) fn contiguous(pieces: &[Step], start: u64) -> (Vec<Step>, Option<(u64, u64)>) {
    let mut steps: Vec<Step> = Vec::new();
    let mut reached = start;
    let mut best: Option<&Step> = None;
    let mut take = |best: &mut Option<&Step>, reached: &mut u64| {
        if let Some(step) = best.take().filter(|step| step.to > *reached) {
            steps.push(Step { from: *reached + 1, ..step.clone() });
            *reached = step.to;
        }
    };
    for piece in pieces.iter().filter(|piece| piece.to > start) {
        if piece.from > reached + 1 {
            take(&mut best, &mut reached);
        }
        if piece.from > reached + 1 {
            return (steps, Some((reached, piece.from)));
        }
        if best.is_none_or(|best| best.to < piece.to) {
            best = Some(piece);
        }
    }
    take(&mut best, &mut reached);
    (steps, None)
}
