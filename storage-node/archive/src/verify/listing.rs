//! The keys below a path. Numbered objects are kept as ranges, so that the log takes almost no memory.

use crate::{
    Place,
    format::layout::{Layout, Name},
    task::Client,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
};

/// A set of names.
#[derive(Debug, Default)]
pub(super) struct Names {
    /// By the name with number 0: ascending ranges of numbers.
    numbered: BTreeMap<Name, Vec<Range<u64>>>,
    others: BTreeSet<Name>,
}

impl Names {
    /// Whether it is new.
    pub(super) fn insert(&mut self, name: Name) -> bool {
        let Some((series, number)) = split(name) else { return self.others.insert(name) };
        if self.contains(name) {
            return false;
        }
        let ranges = self.numbered.entry(series).or_default();
        let place = ranges.partition_point(|range| range.end < number);
        match ranges.get_mut(place) {
            Some(range) if range.end == number => range.end += 1,
            _ => ranges.insert(place, number..number + 1),
        }
        true
    }

    pub(super) fn contains(&self, name: Name) -> bool {
        let Some((series, number)) = split(name) else { return self.others.contains(&name) };
        let ranges = self.numbered.get(&series).map_or(&[][..], Vec::as_slice);
        ranges.get(ranges.partition_point(|range| range.end <= number)).is_some_and(|range| range.contains(&number))
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = Name> {
        let numbered =
            self.numbered.iter().flat_map(|(series, ranges)| ranges.iter().cloned().flatten().map(|number| with_number(*series, number)));
        numbered.chain(self.others.iter().copied())
    }
}

fn split(name: Name) -> Option<(Name, u64)> {
    let (Name::Cluster(_, number) | Name::Log(_, _, number) | Name::Checkpoint(_, _, number)) = name else { return None };
    Some((with_number(name, 0), number))
}

fn with_number(name: Name, number: u64) -> Name {
    match name {
        Name::Cluster(incarnation, _) => Name::Cluster(incarnation, number),
        Name::Log(incarnation, life, _) => Name::Log(incarnation, life, number),
        Name::Checkpoint(incarnation, shard, _) => Name::Checkpoint(incarnation, shard, number),
        other => other,
    }
}

/// What a list of the whole path names.
#[derive(Debug, Default)]
pub(super) struct Listing {
    /// Without segments, which are never called unreferenced: the entry that names one may not be archived yet.
    pub(super) names: Names,
    /// Keys that Strata never writes.
    pub(super) foreign: BTreeSet<String>,
    pub(super) objects: u64,
    pub(super) bytes: u64,
}

impl Listing {
    pub(super) async fn read(client: &Client, place: &Place, layout: &Layout) -> Listing {
        let (mut listing, mut pages) = (Listing::default(), client.pages(place, layout.prefix(), None));
        while let Some(objects) = pages.next().await {
            for object in objects {
                (listing.objects, listing.bytes) = (listing.objects + 1, listing.bytes + object.size);
                match layout.parse(&object.key) {
                    Ok(Name::Segment(..)) => false,
                    Ok(name) => listing.names.insert(name),
                    Err(_) => listing.foreign.insert(object.key),
                };
            }
        }
        listing
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use strata_base::IncarnationId;

    proptest! {
        #[test]
        fn ranges_hold_what_a_set_would(numbers in prop::collection::vec(0..30_u64, 0..60)) {
            let (mut names, mut model) = (Names::default(), BTreeSet::new());
            let name = |number| Name::Cluster(IncarnationId(1), number);
            for number in numbers {
                prop_assert_eq!(names.insert(name(number)), model.insert(name(number)));
            }
            prop_assert!(names.iter().eq(model.iter().copied()));
            prop_assert!((0..31).all(|number| names.contains(name(number)) == model.contains(&name(number))));
        }
    }
}
