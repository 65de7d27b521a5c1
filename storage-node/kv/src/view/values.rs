//! What SORT reads: values of collections of several types, each in its own order.

use super::{Members, Side, Span, View};
use crate::{
    Failure,
    format::record::{Kind, name_of},
};
use std::ops::ControlFlow;

/// Sees a value, and says whether to go on.
pub type ValueVisitor<'a> = dyn FnMut(&[u8]) -> ControlFlow<()> + 'a;

impl View<'_> {
    /// Visits the elements of a list, or the members of a set or sorted set, until the visitor breaks.
    pub fn scan_values(&self, members: &Members, visit: &mut ValueVisitor<'_>) -> Result<(), Failure> {
        match members.state.kind {
            Kind::List => self.scan_items(members, Side::Left, 0, &mut |_, value| visit(value)),
            Kind::SortedSet => self.scan_span(members, &Span::all(), false, &mut |member, _| visit(member)),
            Kind::Set | Kind::Hash | Kind::Stream => self.scan_elements(members, &[], &[u8::MAX], &mut |key, _| visit(name_of(key))),
        }
    }
}
