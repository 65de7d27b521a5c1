//! `HGETEX key [EX seconds | PX milliseconds | EXAT unix-seconds | PXAT unix-milliseconds | PERSIST] FIELDS count field [field …]`
//!
//! The values of fields of a hash, whose time to live is changed on the way. A time that has passed removes the fields.

use super::{
    Keys, Run, Spec, Split,
    hsetex::{Lifetime, Options},
    mget::Values,
};
use crate::{
    Failure, Reply, View,
    view::notifications::{HDEL, HEXPIRE, HPERSIST},
};
use bytes::Bytes;

/// The row of HGETEX.
pub static SPEC: Spec = Spec {
    name: "hgetex",
    arity: -5,
    flags: &["write", "fast"],
    keys: Keys::ONE,
    run: Run::Keyed { evaluate, split: Split::Refuse },
    group: "hash",
    since: "8.0.0",
    summary: "Returns fields of a hash, and can change their expiry time.",
    subcommands: &[],
};

fn evaluate(arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    let (key, now_ms) = (&arguments[1], view.now_ms());
    let mut hash = view.load_hash(key)?;
    let options = Options::parse(&arguments[2..], now_ms, SPEC.name)?;
    let (mut values, mut event) = (Values::default(), None);
    for field in options.fields {
        let Some((value, old_ms)) = view.lasting_field(&hash, field)? else {
            values.push(None, view)?;
            continue;
        };
        match options.lifetime {
            Some(Lifetime::Until(expire_ms)) if expire_ms <= now_ms => {
                view.remove_field(&mut hash, field)?;
                event = Some(HDEL);
            }
            Some(Lifetime::Until(expire_ms)) => {
                view.set_lasting_field(&mut hash, field, &value, Some(expire_ms))?;
                event = Some(HEXPIRE);
            }
            Some(Lifetime::Remove) if old_ms.is_some() => {
                view.set_field(&mut hash, field, &value)?;
                event = Some(HPERSIST);
            }
            _ => {}
        }
        values.push(Some(value), view)?;
    }
    if let Some(event) = event {
        view.put_members(key, &hash)?;
        view.notice_as(&[event]);
    }
    Ok(values.reply())
}
