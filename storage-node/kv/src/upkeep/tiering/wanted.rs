//! Finds all cold values of a call, so that they are fetched together. Its evaluation ends at the first one.

use crate::{
    ErrorReply, Failure, ReadError, View,
    command::Call,
    connection::transaction,
    format::{cold::Wanted, record::Stub},
    limits,
};
use std::collections::BTreeSet;

/// Cold values in the order in which a call meets them, each once.
#[derive(Default)]
struct Gathered {
    wanted: Vec<Wanted>,
    stubs: BTreeSet<Stub>,
}

impl Gathered {
    fn add(&mut self, wanted: impl IntoIterator<Item = Wanted>) {
        self.wanted.extend(wanted.into_iter().filter(|wanted| self.stubs.insert(wanted.stub)));
    }

    fn add_keys_of(&mut self, call: &Call, view: &mut View<'_>) -> Result<(), ReadError> {
        view.select(call.keyspace.database);
        call.key_positions().try_for_each(|position| view.wanted(&call.arguments[position]).map(|wanted| self.add(wanted)))
    }

    fn add_needs_of(&mut self, call: &Call, view: &mut View<'_>) -> Result<(), ReadError> {
        let before = view.savepoint();
        let Err(failure) = call.evaluate_part(view) else { return Ok(()) };
        view.restore(before);
        match failure {
            Failure::Reply(error) if error == ErrorReply::TOO_MUCH_AT_ONCE => Err(ReadError::Long),
            Failure::Reply(_) => Ok(()),
            Failure::Read(ReadError::Frozen(first)) => {
                self.add(first);
                self.add_keys_of(call, view)
            }
            Failure::Read(error) => Err(error),
        }
    }
}

/// The cold values of all keys of a call.
pub fn wanted_by(call: &Call, view: &mut View<'_>) -> Result<Vec<Wanted>, ReadError> {
    let mut gathered = Gathered::default();
    transaction::calls_of(call).try_for_each(|call| gathered.add_keys_of(&call, view)).map(|()| gathered.wanted)
}

/// The cold values that a call needs, by a dry run that leaves no effect. A command that needs one is taken to need those of all its keys, and
/// each command of a transaction counts alone. If a record cannot be read, or the run gets too long for an event loop, the
/// values are those that were found before.
pub fn needed_by(call: &Call, view: &mut View<'_>) -> (Vec<Wanted>, Result<(), ReadError>) {
    let mut gathered = Gathered::default();
    view.rights = call.rights.clone().map(|rights| rights as _);
    let result = transaction::calls_of(call).enumerate().try_for_each(|(nth, call)| {
        if nth < limits::DRY_RUN_CALLS_MAX { gathered.add_needs_of(&call, view) } else { Err(ReadError::Long) }
    });
    view.undo();
    (gathered.wanted, result)
}
