//! Scripts that run for long, as other clients of their node see them: SCRIPT KILL, FUNCTION KILL, FUNCTION STATS and the error `BUSY`.
//!
//! Only a script that has left the event loop is listed. A killed script has no effects, so there is no `UNKILLABLE`.

use crate::{ErrorReply, Failure, Reply, command::Call, connection::session::Node, limits, view::scripts::RunningScript};
use std::sync::atomic::Ordering::Relaxed;

impl RunningScript {
    fn busy(&self) -> ErrorReply {
        match self.fcall {
            None => ErrorReply::fixed("BUSY Redis is busy running a script. You can only call SCRIPT KILL."),
            Some(_) => ErrorReply::fixed("BUSY Redis is busy running a script. You can only call FUNCTION KILL."),
        }
    }
}

/// Refuses a call while a script has run for longer than `busy-reply-threshold`.
pub(crate) fn refuse_while_busy(call: &Call, node: &dyn Node) -> Result<(), ErrorReply> {
    let Some(longest) = node.running_scripts().into_iter().max_by_key(|script| script.millis) else { return Ok(()) };
    let threshold = node.settings().busy_threshold_millis;
    // With a higher threshold, only a script that waits for a CPU or the disk would shut all clients out.
    let is_busy = (1..limits::BUSY_THRESHOLD_MILLIS_MAX).contains(&threshold) && longest.millis >= threshold;
    if is_busy && !call.spec.flags.contains(&"allow_busy") { Err(longest.busy()) } else { Ok(()) }
}

/// Ends all running functions, or all other scripts.
pub(crate) fn kill(node: &dyn Node, functions: bool) -> Result<Reply, Failure> {
    let (meant, others): (Vec<_>, Vec<_>) = node.running_scripts().into_iter().partition(|script| script.fcall.is_some() == functions);
    if meant.is_empty() {
        return Err(others.first().map_or(ErrorReply::fixed("NOTBUSY No scripts in execution right now."), RunningScript::busy).into());
    }
    meant.iter().for_each(|script| script.is_killed.store(true, Relaxed));
    Ok(Reply::OK)
}

/// The field `running_script` of FUNCTION STATS: the function that has run longest.
pub(crate) fn describe(scripts: &[RunningScript]) -> Reply {
    let functions = scripts.iter().filter_map(|script| Some((script.millis, script.fcall.as_ref()?)));
    let Some((millis, fcall)) = functions.max_by_key(|(millis, _)| *millis) else { return Reply::Null };
    Reply::Map(vec![
        (Reply::bulk("name"), Reply::bulk_or_null(fcall.get(1).cloned())),
        (Reply::bulk("command"), Reply::Array(fcall.iter().cloned().map(Reply::Bulk).collect())),
        (Reply::bulk("duration_ms"), Reply::Integer(millis as i64)),
    ])
}
