//! Finds all cold values and rows of a call, so that they are fetched together.

use crate::{ErrorReply, Failure, ReadError, View, command::Call, connection::transaction, format::cold::Wanted, limits, view::Gathered};

/// Adds what the keys of a call need, and the members that a call of one key names.
fn add_keys_of(call: &Call, view: &mut View<'_>, needs_payloads: bool, gathered: &mut Gathered) -> Result<(), ReadError> {
    view.select(call.keyspace.database);
    let has_one_key = call.key_positions().nth(1).is_none();
    for position in call.key_positions() {
        let (key, words) = (&call.arguments[position], &call.arguments[position + 1..]);
        if let Some(record) = view.gather_key(key, needs_payloads, gathered)?.filter(|_| has_one_key) {
            view.gather_names(key, &record, &words[..words.len().min(limits::DRY_RUN_CALLS_MAX)], gathered)?;
        }
    }
    Ok(())
}

fn add_needs_of(call: &Call, view: &mut View<'_>, gathered: &mut Gathered) -> Result<(), ReadError> {
    let before = view.savepoint();
    let Err(failure) = call.evaluate_part(view) else { return Ok(()) };
    view.restore(before);
    match failure {
        Failure::Reply(error) if error == ErrorReply::TOO_MUCH_AT_ONCE => Err(ReadError::Long),
        Failure::Reply(_) => Ok(()),
        Failure::Read(ReadError::Frozen(first)) => {
            let needs_payloads = has_payload(&first);
            gathered.add(first);
            add_keys_of(call, view, needs_payloads, gathered)
        }
        Failure::Read(error) => Err(error),
    }
}

/// A command that needs one payload is taken to need those of all its keys. One that needs a record may not, as EXISTS does not.
fn has_payload(wanted: &[Wanted]) -> bool {
    !wanted.iter().all(Wanted::is_slab)
}

/// What a call has lacked first, and what its keys need beside that, as far as their records can be read.
pub fn wanted_by(call: &Call, view: &mut View<'_>, first: Vec<Wanted>) -> Vec<Wanted> {
    let (mut gathered, needs_payloads) = (Gathered::default(), has_payload(&first));
    gathered.add(first);
    // The next evaluation meets the same error.
    drop(transaction::calls_of(call).try_for_each(|call| add_keys_of(&call, view, needs_payloads, &mut gathered)));
    gathered.into()
}

/// What a call needs from the bucket, by a dry run that leaves no effect. Each command of a transaction counts alone. If a record cannot be
/// read, or the run gets too long for an event loop, that is what was found before.
pub fn needed_by(call: &Call, view: &mut View<'_>) -> (Vec<Wanted>, Result<(), ReadError>) {
    let mut gathered = Gathered::default();
    view.rights = call.rights.clone().map(|rights| rights as _);
    let result = transaction::calls_of(call).enumerate().try_for_each(|(nth, call)| {
        if nth < limits::DRY_RUN_CALLS_MAX { add_needs_of(&call, view, &mut gathered) } else { Err(ReadError::Long) }
    });
    view.undo();
    (gathered.into(), result)
}
