//! `LREM key count element`: removes elements that equal `element`: the first `count` ones, the last `-count` ones, or with 0 all of them; how many there were.
//!
//! Where very many go, the others are written anew.

use super::{Keys, Run, Spec, Split};
use crate::{ErrorReply, Failure, Members, Reply, Side, View, limits, protocol::number, view::ITEM_BYTES};
use bytes::Bytes;
use std::{collections::VecDeque, ops::ControlFlow};

/// A list is written anew where one element of so many goes. New rows are staged beside other writes, but deletions share one long entry.
const REWRITTEN_FROM_SHARE: u64 = 8;

/// The row of LREM.
pub static SPEC: Spec = Spec {
    name: "lrem",
    arity: 4,
    flags: &["write"],
    keys: Keys::ONE,
    run: Run::Keyed { evaluate, split: Split::Refuse },
    group: "list",
    since: "1.0.0",
    summary: "Removes elements of a list by their value.",
    subcommands: &[],
};

fn evaluate(arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    let (key, element) = (&arguments[1], &arguments[3]);
    let count = number::parse_integer(&arguments[2]).ok_or(ErrorReply::NOT_AN_INTEGER)?;
    let mut list = view.load_list(key)?;
    let side = if count < 0 { Side::Right } else { Side::Left };
    let wanted = if count == 0 { u64::MAX } else { count.unsigned_abs() };
    let (positions_max, mut positions, mut removed) = (view.effect_bytes_max() / ITEM_BYTES, VecDeque::new(), 0);
    view.scan_items(&list, side, 0, &mut |position, value| {
        removed += u64::from(value == element);
        match side {
            _ if value != element || positions.len() == positions_max => {}
            Side::Left => positions.push_back(position),
            Side::Right => positions.push_front(position),
        }
        let is_over = removed == wanted || (value == element && !view.may_write(0, positions.capacity() * size_of_val(&position)));
        if is_over { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    })?;
    let is_too_many = removed > positions.len() as u64;
    if (is_too_many || (removed > limits::RECLAIMED_BY_KEY_MAX && removed >= list.len() / REWRITTEN_FROM_SHARE))
        && let Some(others) = others(&list, (side, element, removed), view)?
    {
        view.put_list(key, &others, list.expire_ms)?;
    } else if is_too_many {
        return Err(ErrorReply::TOO_MUCH_AT_ONCE.into());
    } else if removed > 0 {
        view.remove_items(&mut list, positions)?;
        view.put_members(key, &list)?;
    }
    Ok(Reply::Integer(removed as i64))
}

/// The elements of a list but for the first `count` from one side that equal `element`; none if they are more than a command may write.
fn others(list: &Members, (side, element, mut count): (Side, &Bytes, u64), view: &View<'_>) -> Result<Option<Vec<Bytes>>, Failure> {
    let (mut others, mut bytes) = (Vec::new(), 0);
    view.scan_items(list, side, 0, &mut |_, value| {
        if count > 0 && value == element {
            count -= 1;
        } else {
            bytes += value.len() + ITEM_BYTES;
            others.push(Bytes::copy_from_slice(value));
        }
        if bytes > view.result_bytes_max() || !view.may_write(others.len(), bytes) {
            ControlFlow::Break(())
        } else {
            ControlFlow::Continue(())
        }
    })?;
    if side == Side::Right {
        others.reverse();
    }
    Ok((bytes <= view.result_bytes_max()).then_some(others))
}
