//! `BITOP AND|OR|XOR|NOT destination key [key …]`: makes a key hold what an operation on the bits of other strings gives; its length is the reply.
//!
//! It is as long as the longest of them; the others count as filled with zeros, and absent keys as empty. Where all are empty the destination is gone.

use super::{Keys, Run, Spec, Split};
use crate::{ErrorReply, Failure, Reply, View};
use bytes::Bytes;

/// The row of BITOP.
pub static SPEC: Spec = Spec {
    name: "bitop",
    arity: -4,
    flags: &["write", "denyoom"],
    keys: Keys::from(2, -1, 1),
    run: Run::Keyed { evaluate, split: Split::Refuse },
    group: "bitmap",
    since: "2.6.0",
    summary: "Stores the result of an operation on the bits of several string values.",
    subcommands: &[],
};

fn evaluate(arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    const ONE_KEY: ErrorReply = ErrorReply::fixed("ERR BITOP NOT must be called with a single source key.");
    let (destination, sources) = (&arguments[2], &arguments[3..]);
    let operation = arguments[1].to_ascii_uppercase();
    let combine: fn(u8, u8) -> u8 = match operation.as_slice() {
        b"AND" => |one, other| one & other,
        b"OR" => |one, other| one | other,
        b"XOR" => |one, other| one ^ other,
        // There is nothing to combine the only string with.
        b"NOT" if sources.len() == 1 => |one, _| one,
        b"NOT" => return Err(ONE_KEY.into()),
        _ => return Err(ErrorReply::SYNTAX.into()),
    };
    let mut result = view.load_sparse(&sources[0])?;
    if operation == b"NOT" {
        view.check_result_size(result.length())?;
        if !view.may_write(0, result.length()) {
            return Err(ErrorReply::TOO_MUCH_AT_ONCE.into());
        }
        result.invert();
    }
    for source in &sources[1..] {
        // The result stays in memory beside the next source, which is usually as long.
        if !view.may_write(0, 2 * result.bytes_max()) {
            return Err(ErrorReply::TOO_MUCH_AT_ONCE.into());
        }
        result.combine(&view.load_sparse(source)?, combine);
        view.check_sparse(&result)?;
    }
    let length = result.length();
    if length == 0 {
        view.delete(destination)?;
    } else {
        view.put_sparse(destination, result, None)?;
    }
    Ok(Reply::Integer(length as i64))
}
