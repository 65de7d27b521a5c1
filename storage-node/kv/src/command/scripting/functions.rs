//! FCALL: a function of a library, as one call for the shard of its keys.
//!
//! ```text
//! connection   FCALL name ─► LibraryCheck ─► the shard of slot 0 ─► with_library ─► the code, the name, keys ─► the shard of the keys
//! ```
//!
//! A transaction reads all libraries at one moment instead, by [`libraries_call`].
//!
//! Each call of a function with upvalues runs the library anew. So what its functions share outlives no call, other than in Redis, where it stays until the server restarts.

use super::{Admission, Entry, MAY_WRITE, Run};
use crate::{
    ErrorReply, Failure, Reply, View,
    command::{self, Call, Further, Keys, Spec, Split},
    format::library::Library,
    protocol::number,
};
use bytes::Bytes;

/// The rows of calls with their code. They are no commands: clients cannot name them.
const fn row(name: &'static str, flags: &'static [&'static str]) -> Spec {
    Spec {
        name,
        arity: -4,
        flags,
        keys: Keys::NONE.and(Further::Counted(3)),
        run: command::Run::Keyed { evaluate, split: Split::Refuse },
        group: "scripting",
        since: "7.0.0",
        summary: "Runs a function.",
        subcommands: &[],
    }
}

/// A call of a function that does not write, with its code.
pub static CALL_TO_READ: Spec = row("fcall|read", &["readonly"]);
/// A call of any other function, with its code.
pub static CALL_TO_WRITE: Spec = row("fcall|write", &["write", "denyoom"]);

/// Whether a call runs a function, so that [`with_library`] or [`with_libraries`] must follow.
pub fn needs_libraries(call: &Call) -> bool {
    matches!(call.spec.name, "fcall" | "fcall_ro")
}

/// The call that reads all libraries, for the shard of slot 0. Whoever keeps its reply for a while runs functions as they were then.
pub fn libraries_call() -> Call {
    command::parse(["FUNCTION", "LIST", "WITHCODE"].map(Bytes::from).to_vec()).expect("it is well formed")
}

/// What a field of a map says; the other side of [`libraries_call`] is `command/function.rs`.
fn field<'a>(map: &'a Reply, name: &str) -> Option<&'a Reply> {
    let Reply::Map(pairs) = map else { return None };
    pairs.iter().find(|(key, _)| matches!(key, Reply::Bulk(key) if key == name)).map(|(_, value)| value)
}

fn items(reply: Option<&Reply>) -> &[Reply] {
    if let Some(Reply::Array(items) | Reply::Set(items)) = reply { items } else { &[] }
}

/// The function of a name: the code of its library, its name there, and whether it promises not to write.
fn find(libraries: &Reply, name: &[u8]) -> Option<(Bytes, Bytes, bool)> {
    items(Some(libraries)).iter().find_map(|library| {
        let Some(Reply::Bulk(code)) = field(library, "library_code") else { return None };
        items(field(library, "functions")).iter().find_map(|function| {
            let Some(Reply::Bulk(found)) = field(function, "name") else { return None };
            let only_reads = items(field(function, "flags")).contains(&Reply::Status("no-writes"));
            found.eq_ignore_ascii_case(name).then(|| (code.clone(), found.clone(), only_reads))
        })
    })
}

/// The call that a shard gets in place of FCALL, given the reply to [`libraries_call`]. A function that there is not stays, and the shard says so.
pub fn with_libraries(call: Call, libraries: &Reply) -> Call {
    if !needs_libraries(&call) {
        return call;
    }
    let Some((code, name, only_reads)) = find(libraries, &call.arguments[1]) else { return call };
    with_code(call, code, name, only_reads)
}

/// The same for an FCALL or FCALL_RO, given the library of its function.
pub fn with_library(call: Call, library: &Library) -> Call {
    let Some(function) = library.function(&call.arguments[1]) else { return call };
    with_code(call, library.code.clone(), function.name.clone(), function.flags.iter().any(|flag| flag == "no-writes"))
}

fn with_code(call: Call, code: Bytes, name: Bytes, only_reads: bool) -> Call {
    // Without code the shard says that the function may write.
    let code = if call.spec.name == "fcall_ro" && !only_reads { Bytes::new() } else { code };
    let spec = if only_reads || code.is_empty() { &CALL_TO_READ } else { &CALL_TO_WRITE };
    let head = [Bytes::from_static(spec.name.as_bytes()), code, name];
    Call { spec, arguments: head.into_iter().chain(call.arguments.into_iter().skip(2)).collect(), ..call }
}

fn evaluate(arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    super::memory::with_enough(view, |view| evaluate_once(arguments, view))
}

fn evaluate_once(arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    const NO_NUMBER: ErrorReply = ErrorReply::fixed("ERR Bad number of keys provided");
    let (code, name) = (&arguments[1], &arguments[2]);
    if code.is_empty() {
        return Err(MAY_WRITE.into());
    }
    number::parse_integer(&arguments[3]).ok_or(NO_NUMBER)?;
    let (keys, others) = super::split_keys(&arguments[3..])?;
    let begin = code.iter().position(|byte| *byte == b'\n').unwrap_or_default();
    let only_reads = arguments[0] == CALL_TO_READ.name;
    let run = Run { code: &code[begin..], entry: Entry::Function(name), keys, arguments: others, only_reads };
    let is_exempt = only_reads || (view.shortage().is_some() && allows_oom(code, name, view)?);
    let admission = Admission::with_flags(view, is_exempt)?;
    run.evaluate(view, admission, || String::from_utf8_lossy(name).into_owned())
}

/// Whether a function has the flag `allow-oom`. A call carries no flags, so this runs the library's code.
fn allows_oom(code: &Bytes, name: &[u8], view: &View<'_>) -> Result<bool, Failure> {
    let library = Library::of_dumped_code(code, view.script_budget())?;
    Ok(library.function(name).is_some_and(|function| function.flags.iter().any(|flag| flag == "allow-oom")))
}

/// What stays of FCALL where no library has the function.
pub(crate) fn refuse(_: &[Bytes], _: &mut View<'_>) -> Result<Reply, Failure> {
    Err(ErrorReply::fixed("ERR Function not found").into())
}
