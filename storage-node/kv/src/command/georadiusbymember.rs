//! `GEORADIUSBYMEMBER key member radius M | KM | FT | MI …`: an older form of GEOSEARCH with BYRADIUS and FROMMEMBER. With STORE or STOREDIST it does what GEOSEARCHSTORE
//! does.

use super::{
    Further, Keys, Run, Spec, Split,
    geosearch::{Form, search},
};

/// The row of GEORADIUSBYMEMBER.
pub static SPEC: Spec = Spec {
    name: "georadiusbymember",
    arity: -5,
    flags: &["write", "denyoom"],
    keys: Keys::ONE.and(Further::Stored(5)),
    run: Run::Keyed {
        evaluate: |arguments, view| search(arguments, Form::Radius { is_of_member: true, may_store: true }, view),
        split: Split::Refuse,
    },
    group: "geo",
    since: "3.2.0",
    summary: "Returns the places around a member, or stores them in a key.",
    subcommands: &[],
};
