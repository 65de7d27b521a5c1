//! `XACKDEL key group [KEEPREF | DELREF | ACKED] IDS count id [id …]`: acknowledges entries for a group, and deletes them as XDELEX does.
//!
//! The reply says of each id 1 if the entry is gone, 2 if another group still needs it, and -1 if it was not pending in this group, which leaves it alone.

use super::{
    Keys, Run, Spec, Split,
    xdelex::{self, Outcome},
    xrange::parse_ids,
};
use crate::{Failure, Reply, View};
use bytes::Bytes;

/// The row of XACKDEL.
pub static SPEC: Spec = Spec {
    name: "xackdel",
    arity: -6,
    flags: &["write", "fast"],
    keys: Keys::ONE,
    run: Run::Keyed { evaluate, split: Split::Refuse },
    group: "stream",
    since: "8.2.0",
    summary: "Acknowledges entries for a consumer group, and deletes them.",
    subcommands: &[],
};

fn evaluate(arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    let (key, name) = (&arguments[1], &arguments[2]);
    let stream = view.load_stream(key)?;
    let (policy, ids) = xdelex::parse_options(&arguments[3..])?;
    let mut outcomes = vec![Outcome::Missing; ids.len()];
    let Some(mut stream) = stream else { return Ok(Outcome::reply(outcomes)) };
    let Some(mut group) = view.group(&stream, name)? else { return Ok(Outcome::reply(outcomes)) };
    let (mut places, mut acknowledged) = (Vec::new(), Vec::new());
    for (place, id) in parse_ids(ids)?.into_iter().enumerate() {
        if let Some(pending) = view.pending(&stream, &group, id)? {
            view.forget_pending(&mut stream, &mut group, id, pending)?;
            places.push(place);
            acknowledged.push(id);
        }
    }
    view.put_group(key, stream, group)?;
    for (place, outcome) in places.into_iter().zip(xdelex::delete(key, &acknowledged, policy, view)?) {
        // An entry that was deleted while it was pending is gone all the same.
        outcomes[place] = if outcome == Outcome::Missing { Outcome::Deleted } else { outcome };
    }
    Ok(Outcome::reply(outcomes))
}
