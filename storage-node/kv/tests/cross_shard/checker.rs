//! Checks a history of reads and appends. Each key's final list tells the order of its writes, so the history is strictly serializable exactly
//! if its dependencies and its real-time order have no cycle (Kingsbury and Alvaro, Elle, 2020).

use std::collections::BTreeSet;

/// The numbers of the operations that have appended to a key.
pub type List = Vec<usize>;

#[derive(Clone, Debug, PartialEq)]
pub enum Fate {
    /// With the list of each key that it has read.
    Done {
        ended_ms: u64,
        lists: Vec<List>,
    },
    Refused,
    Unknown,
}

/// A transaction or a plain command. It reads some keys, and then appends its number to some.
#[derive(Clone, Debug)]
pub struct Operation {
    pub reads: Vec<usize>,
    pub appends: Vec<usize>,
    pub begun_ms: u64,
    pub attempts: usize,
    pub fate: Fate,
}

/// Each operation has appended once to all its keys, or to none.
fn check_atomicity(history: &[Operation], values: &[List]) -> Result<(), String> {
    for (number, operation) in history.iter().enumerate() {
        let counts: BTreeSet<usize> = operation.appends.iter().map(|key| values[*key].iter().filter(|of| **of == number).count()).collect();
        if counts.len() > 1 || counts.last() > Some(&1) || (operation.fate == Fate::Refused && counts.contains(&1)) {
            return Err(format!("operation {number} is torn, doubled or was refused: {operation:?} in {values:?}"));
        }
    }
    Ok(())
}

/// After a restore, a transaction is whole or absent, and has all that it has read.
pub fn check_cut(history: &[Operation], values: &[List]) -> Result<(), String> {
    check_atomicity(history, values)?;
    for (number, Operation { reads, appends, fate, .. }) in history.iter().enumerate() {
        if let Fate::Done { lists, .. } = fate
            && appends.iter().any(|key| values[*key].contains(&number))
            && !reads.iter().zip(lists).all(|(key, list)| values[*key].starts_with(list))
        {
            return Err(format!("operation {number} is there without what it has read"));
        }
    }
    Ok(())
}

pub fn check_history(history: &[Operation], values: &[List]) -> Result<(), String> {
    check_atomicity(history, values)?;
    let mut edges: BTreeSet<(usize, usize)> = values.iter().flat_map(|list| list.windows(2).map(|two| (two[0], two[1]))).collect();
    for (number, operation) in history.iter().enumerate() {
        let Fate::Done { ended_ms, lists } = &operation.fate else { continue };
        if !operation.appends.iter().all(|key| values[*key].contains(&number)) {
            return Err(format!("operation {number} was acknowledged, and is lost"));
        }
        for (key, list) in operation.reads.iter().zip(lists) {
            let later =
                values[*key].strip_prefix(&list[..]).ok_or_else(|| format!("operation {number} has read {list:?}, which never was"))?;
            edges.extend(list.last().map(|writer| (*writer, number)));
            edges.extend(later.first().filter(|writer| **writer != number).map(|writer| (number, *writer)));
        }
        edges.extend(history.iter().enumerate().filter(|(_, other)| other.begun_ms > *ended_ms).map(|(other, _)| (number, other)));
    }
    let mut waits_for = vec![0; history.len()];
    edges.iter().for_each(|(_, to)| waits_for[*to] += 1);
    let mut ready: Vec<usize> = (0..history.len()).filter(|number| waits_for[*number] == 0).collect();
    while let Some(next) = ready.pop() {
        for (_, to) in edges.range((next, 0)..(next + 1, 0)) {
            waits_for[*to] -= 1;
            ready.extend((waits_for[*to] == 0).then_some(*to));
        }
    }
    waits_for
        .iter()
        .position(|count| *count > 0)
        .map_or(Ok(()), |number| Err(format!("no serial order has a place for operation {number}")))
}
