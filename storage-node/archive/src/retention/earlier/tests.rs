//! Paths with several incarnations, under the real review, sweep, planner and verifier.

mod copied;
mod cost;
mod indexed;
mod model;
mod unnamed;

use super::{EarlierSwept, EarlierTrim};
use crate::{
    format::{
        documents::{Document, ShardDocument},
        layout::{Layout, Name},
    },
    restore::{Options, Plan, PlanError, Planner, Target},
    story::restore,
    testing::{at, layout, owner, place},
    verify::{Depth, Verifier},
};
use model::{DAY_MS, DECODER, Model, RETENTION_DAYS, State};
use std::collections::{BTreeMap, BTreeSet};
use strata_base::{IncarnationId, ShardId};

fn options(incarnation: IncarnationId) -> Options {
    Options { incarnation: Some(incarnation), ..Options::default() }
}

impl Model {
    fn floor_ms(&self) -> u64 {
        self.now.ms - RETENTION_DAYS * DAY_MS
    }

    fn run(&mut self, days: u64, has_checkpoints: bool) {
        for _ in 0..days {
            self.live_a_day(has_checkpoints);
            self.trim(self.floor_ms());
        }
    }

    /// Panics if an object is absent.
    fn bytes(&self, keys: impl IntoIterator<Item = String>) -> usize {
        keys.into_iter().map(|key| self.world.bucket.peek(&key).unwrap_or_else(|| panic!("{key} is needed, and gone")).len()).sum()
    }

    /// All bytes of the bucket against the needed ones.
    fn ratio(&self) -> f64 {
        self.bytes(self.world.bucket.keys()) as f64 / self.bytes(self.needed().into_iter().map(|name| layout().key(name))) as f64
    }

    /// The objects of an incarnation, without its cluster documents and the records of backups.
    fn data_of(&self, id: u64) -> BTreeSet<Name> {
        let keys = self.world.bucket.keys().into_iter().filter(|key| key.starts_with(&layout().incarnation_prefix(IncarnationId(id))));
        keys.filter_map(|key| layout().parse(&key).ok()).filter(|name| !matches!(name, Name::Cluster(..) | Name::Backup(..))).collect()
    }

    fn damage(&self, name: Name) {
        self.world.put(name, "no such thing".into());
    }

    /// A plan ends at the state, its files are there, and its log replays.
    fn check_plan(&self, mut plan: Plan, state: &State) {
        let ends: BTreeMap<_, _> = plan.shards.iter().map(|shard| (shard.shard, shard.cut)).collect();
        assert_eq!(ends, state.tablets.iter().map(|(shard, tablet)| (*shard, tablet.at)).collect());
        for (at, base) in plan.shards.iter_mut().filter_map(|shard| shard.base.as_mut()) {
            self.bytes(base.files.drain(..).map(|file| layout().key(Name::File(at.incarnation, file.object, file.kind()))));
        }
        self.bytes(state.needs().map(|name| layout().key(name)));
        restore(&plan, self.world.bucket.fork(), state.ms);
    }

    /// Every kept day and backup restores, by its target and by its cuts, and `verify-bucket` finds no fault but damaged cluster documents.
    fn check(&self) {
        let days = self.days.iter().map(|day| (Target::Time(day.ms), day));
        for (target, state) in days.chain(self.backups.iter().map(|(name, state)| (Target::Named(name.clone()), state))) {
            for target in [target, Target::Cuts(state.tablets.iter().map(|(shard, tablet)| (*shard, tablet.at)).collect())] {
                let (planned, _) = self.world.plan(target.clone(), options(state.document.incarnation));
                let plan = planned.unwrap_or_else(|error| panic!("at {} ms, {target:?}: {error}", self.now.ms));
                // Behind the cuts of a backup, the log is trimmed.
                assert!(matches!(target, Target::Cuts(_)) || plan.shards.iter().all(|shard| shard.gap.is_none()), "{target:?}: {plan:?}");
                self.check_plan(plan, state);
            }
        }
        let mut verifier = Verifier::new(place(), layout(), Depth::Sizes, DECODER);
        self.serve(|event| verifier.step(0, event));
        let mut report = verifier.finished().expect("all is answered");
        report.damaged.retain(|key, _| !key.contains("/cluster/"));
        assert!(report.is_sound() && report.backups.len() == self.backups.len(), "at {} ms: {report:?}", self.now.ms);
    }

    /// A clone below another path that has no checkpoints yet restores from this one.
    fn check_clone(&self, from: &State) {
        let (id, path) = (IncarnationId(1_000), Layout::new("default/clone").expect("a path"));
        let clone = self.child_of(from, id);
        self.world.bucket.tamper(&path.key(Name::Owner), |_| Some(owner(id).encode()));
        self.world.bucket.tamper(&path.key(Name::Cluster(id, 0)), |_| Some(clone.document.encode()));
        let mut planner = Planner::new(place(), path, Target::Latest, Options::default());
        self.serve(|event| planner.step(0, event));
        self.check_plan(planner.finished().expect("all is answered").clone().expect("the source keeps it"), &clone);
    }
}

/// Two months of events, which repeat with another kind of restore.
fn happen(model: &mut Model, day: u64) {
    match (day % 60, day / 60 % 3) {
        (4 | 34, _) => model.restart(),
        (10 | 27, _) => model.back_up(&format!("day-{day}")),
        (12 | 25 | 33, _) => model.load(),
        (14, _) => model.damage(Name::Cluster(model.id(), model.now.document.number - 1)),
        (16, _) => {
            // The checkpoint that the floor has just reached.
            let shard = model.now.document.shards[0].shard;
            model.damage(Name::Checkpoint(model.id(), shard, model.now.document.first_checkpoint(shard)));
        }
        (26, 0) => model.split(),
        (30, 0) | (31, 2) => model.restore(&model.now.clone()),
        (30, 1) => model.restore(&model.days[2].clone()),
        (30, 2) => model.restore(&model.backups["day-27"].clone()),
        (36, _) => model.release(&format!("day-{}", day - 26)),
        (50, _) if day > 60 => model.release(&format!("day-{}", day - 23)),
        _ => {}
    }
}

#[test]
#[expect(clippy::print_stdout, reason = "the ratio is a measured figure")]
fn in_a_year_the_bucket_holds_little_more_than_is_needed_and_all_of_it_restores() {
    let (mut model, mut worst, mut cloned) = (Model::new(), 0.0_f64, None);
    for day in 0..365 {
        model.live_a_day(!matches!(day % 60, 31 | 32));
        // A clone of the earlier incarnation holds the floor back for some days.
        cloned = (33..39).contains(&(day % 60)).then(|| cloned.unwrap_or_else(|| model.days[3].clone()));
        model.trim(cloned.iter().map(|from: &State| from.ms).fold(model.floor_ms(), u64::min));
        cloned.iter().for_each(|from| model.check_clone(from));
        worst = worst.max(model.ratio());
        assert!(worst <= 1.2, "day {day}: {worst:.3} times the need; {:?}", model.obstacles);
        if matches!(day % 60, 4 | 32 | 37 | 40) {
            model.check();
        }
        happen(&mut model, day);
    }
    println!("the bucket held at most {worst:.3} times what the retention needs, and {:.3} times after a year", model.ratio());
}

/// Incarnation 1 has the backups `old` and `new`, and incarnation 2 begins with the former.
fn restored_from_a_backup() -> Model {
    let mut model = Model::new();
    model.run(3, true);
    model.back_up("old");
    model.run(12, true);
    model.back_up("new");
    model.run(2, true);
    model.restore(&model.backups["old"].clone());
    model
}

#[test]
fn a_backup_keeps_only_its_own_objects_and_freed_targets_are_refused() {
    let mut model = restored_from_a_backup();
    let last_ms = model.now.ms;
    model.release("old");
    model.run(32, true);
    model.check();
    assert_eq!(model.data_of(1), model.backups["new"].needs().collect());
    model.release("new");
    model.trim_earlier();
    assert_eq!(model.data_of(1), BTreeSet::new());
    model.restore(&model.now.clone());
    let refusal = |id, target| model.world.plan(target, options(IncarnationId(id))).0.expect_err("it was freed").class();
    let released = Target::Backup { checkpoints: BTreeMap::new(), ends: BTreeMap::new(), until_ms: last_ms };
    assert_eq!([Target::Latest, Target::Time(last_ms), released].map(|target| refusal(1, target)), ["TooEarly"; 3]);
    assert_eq!([refusal(1, Target::Named("new".into())), refusal(3, Target::Time(last_ms))], ["NoSuchBackup", "TooEarly"]);
}

#[test]
fn descendants_without_checkpoints_keep_their_origin_past_its_backup_and_the_floor() {
    let mut model = restored_from_a_backup();
    model.release("old");
    model.release("new");
    for _ in 0..2 {
        model.run(12, false);
        model.check();
        model.restore(&model.now.clone());
    }
}

#[test]
fn a_time_above_the_floor_in_a_freed_parent_is_too_early() {
    for has_checkpoints in [false, true] {
        let mut model = Model::new();
        (0..12).for_each(|_| model.live_a_day(true));
        let origin = model.now.clone();
        model.restore(&origin);
        // Retention sees clocks that were set back by a month. Entries keep their later times.
        model.now.ms -= 30 * DAY_MS;
        model.trim(model.floor_ms());
        model.now.ms += 10 * DAY_MS;
        model.trim(model.floor_ms());
        model.now.ms = origin.ms;
        model.live_a_day(has_checkpoints);

        let plan = |ms| model.world.plan(Target::Time(ms), Options::default()).0;
        let refusal = plan(origin.ms - 2 * DAY_MS);
        assert!(matches!(refusal, Err(PlanError::TooEarly { earliest_ms, .. }) if earliest_ms == origin.ms), "{refusal:?}");
        assert_eq!(plan(origin.ms).map(|plan| plan.last_write().millis()), Ok(origin.ms));
    }
}

#[test]
fn a_restore_after_a_long_outage_can_be_undone_for_a_whole_retention() {
    let mut model = restored_from_a_backup();
    let last = model.days.last().expect("it has lived").clone();
    model.now.ms += 100 * DAY_MS;
    model.run(RETENTION_DAYS, true);
    model.check_plan(model.world.plan(Target::Latest, options(IncarnationId(1))).0.expect("it is kept"), &last);
}

#[test]
fn what_is_not_known_to_be_needless_stays_and_is_named() {
    for reason in ["does not record", "cannot be read", "backup new", "began cannot be restored", "last owner"] {
        let (mut model, id) = (restored_from_a_backup(), IncarnationId(1));
        let base_of = |name: &str| model.backups[name].needs().find(|name| matches!(name, Name::Checkpoint(..))).expect("it has one");
        match reason {
            "does not record" => model.orders.spared.extend([id]),
            "cannot be read" => model.damage(Name::Cluster(id, model.days.last().expect("it has lived").document.number + 1)),
            "backup new" => model.damage(base_of("new")),
            "last owner" => model.world.put_owner(&owner(id)),
            _ => model.damage(base_of("old")),
        }
        let before = model.data_of(1);
        model.run(12, true);
        assert_eq!(model.data_of(1), before, "{reason}");
        assert!(model.obstacles.concat().contains(reason), "{reason}: {:?}", model.obstacles);
    }
}

#[test]
fn without_a_retention_the_document_does_not_grow_with_loads() {
    let mut model = Model::new();
    for day in 0..30 {
        // From the third on, each replaced table had 64 shards.
        let replaced = model.now.document.shards.last().expect("it has shards").clone();
        let further = |ordinal| ShardDocument { shard: ShardId::derive(1, replaced.table.0, ordinal), ..replaced.clone() };
        model.now.document.shards.extend((1..64).filter(|_| day > 2).map(further));
        model.load();
        let last = model.now.document.clone();
        model.now.document.omit_ended(&last);
        model.publish();
        model.live_a_day(true);
        assert!(model.now.document.shards.len() < 256 + 2 * 64, "day {day}");
        if day == 1 {
            model.back_up("second");
        }
    }
    let (first, number) = (model.days[0].clone(), model.now.document.ended_tables().expect("it leaves some out").document);
    let plan = || model.world.plan(Target::Time(first.ms), Options::default()).0;
    let name = Name::Cluster(model.id(), number);
    let whole = model.world.bucket.peek(&layout().key(name)).expect("it was published");
    model.damage(name);
    model.check_plan(plan().expect("two documents have its table"), &first);
    model.damage(Name::Cluster(model.id(), number - 1));
    assert_eq!(plan().map_err(|error| error.class()), Err("Damaged"));
    model.world.put(name, whole);

    model.trim(model.now.ms);
    model.check();
    assert!(model.now.document.ended_tables().is_none() && model.now.document.tables.len() == 3 && model.ratio() < 1.2);
}

#[test]
fn an_origin_stays_that_the_former_owner_released_during_the_restore() {
    let mut model = restored_from_a_backup();
    model.run(12, true);
    let origin = model.backups["new"].clone();
    for remains in model.now.document.retention.get_or_insert_default().earlier.values_mut() {
        remains.backups.remove(&origin.ms);
    }
    model.publish();
    model.restore(&origin);
    model.run(1, true);
    model.bytes(origin.needs().map(|name| layout().key(name)));
    model.run(12, true);
    assert_eq!(model.obstacles, Vec::<String>::new());
}

#[test]
fn a_pass_reads_no_more_checkpoints_as_the_owner_makes_backups() {
    let mut model = restored_from_a_backup();
    model.run(12, true);
    let mut counts = BTreeSet::new();
    for day in 0..3 {
        model.back_up(&format!("day-{day}"));
        model.run(1, true);
        let (mut trim, mut reads) =
            (EarlierTrim::new(at(2), model.now.document.clone(), model.orders.clone(), EarlierSwept::default(), model.now.ms, DECODER), 0);
        model.serve(|event| {
            let calls = trim.step(0, event);
            reads += calls.iter().filter(|call| matches!(layout().parse(call.request.key()), Ok(Name::Checkpoint(..)))).count();
            calls
        });
        counts.insert(reads);
    }
    assert!(counts.len() == 1 && !counts.contains(&0), "{counts:?}");
    model.check();
}
