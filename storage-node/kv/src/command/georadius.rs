//! `GEORADIUS key longitude latitude radius M | KM | FT | MI …`: an older form of GEOSEARCH with BYRADIUS. With STORE or STOREDIST it does what GEOSEARCHSTORE
//! does.

use super::{
    Further, Keys, Run, Spec, Split,
    geosearch::{Form, search},
};

/// The row of GEORADIUS.
pub static SPEC: Spec = Spec {
    name: "georadius",
    arity: -6,
    flags: &["write", "denyoom"],
    keys: Keys::ONE.and(Further::Stored(6)),
    run: Run::Keyed {
        evaluate: |arguments, view| search(arguments, Form::Radius { is_of_member: false, may_store: true }, view),
        split: Split::Refuse,
    },
    group: "geo",
    since: "3.2.0",
    summary: "Returns the places around a point, or stores them in a key.",
    subcommands: &[],
};
