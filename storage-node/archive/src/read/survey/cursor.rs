//! Reads the log objects of one life in order, and keeps none.
//!
//! An absent object is *missing* if a later one says that it was confirmed. Otherwise it ends the life: the objects behind it were on their way
//! when the process ended, and do not count.

use super::{IncarnationSurvey, Source};
use crate::{
    format::{layout::LifeId, log_object::Footer},
    limits::{LOG_UPLOADS_MAX, SURVEY_CALLS_MAX},
    read::search::EndSearch,
    store::Range,
    task::Object,
};
use bytes::Bytes;
use futures_util::future::join_all;
use strata_base::planted::{Mistake, planted};

/// How many objects may be on their way together.
const IN_FLIGHT: u64 = LOG_UPLOADS_MAX as u64;

/// What counts of a life's log.
#[derive(Debug)]
pub(crate) enum LogItem {
    /// A footer, and the bytes that were read for it.
    Whole(Footer, Bytes),
    Damaged(u64),
    Missing(std::ops::Range<u64>),
}

#[derive(Clone)]
pub(crate) struct LogCursor {
    source: Source,
    life: LifeId,
    /// Which bytes of each object are read.
    range: Range,
    next: u64,
    /// Doubles, so that a life of which little is needed costs little.
    batch: u64,
    /// So many first seqs were confirmed, by what later objects say.
    confirmed: u64,
    /// The first absent object that is not known to be confirmed.
    hole: Option<u64>,
    /// Behind the last object that was there.
    present_end: u64,
    is_over: bool,
}

impl LogCursor {
    pub(crate) fn new(source: Source, life: LifeId, from: u64, range: Range) -> LogCursor {
        LogCursor { source, life, range, next: from, batch: IN_FLIGHT, confirmed: 0, hole: None, present_end: from, is_over: false }
    }

    pub(crate) fn is_over(&self) -> bool {
        self.is_over
    }

    /// The first object that does not count, once all are read.
    pub(crate) fn end(&self) -> Option<u64> {
        self.hole.filter(|_| self.is_over)
    }

    /// The next items; there may be none although more follow.
    pub(crate) async fn next_batch(&mut self) -> Vec<LogItem> {
        let (seqs, confirmed_before) = (self.next..self.next + self.batch, self.confirmed);
        (self.next, self.batch) = (seqs.end, (self.batch * 2).min(SURVEY_CALLS_MAX as u64));
        let read = join_all(seqs.clone().map(|seq| self.read(seq))).await;
        let mut items = Vec::new();
        for (seq, object) in seqs.zip(read) {
            let item = match object {
                Object::Whole((footer, bytes)) => {
                    (self.confirmed, self.present_end) = (self.confirmed.max(footer.confirmed.min(seq)), seq + 1);
                    LogItem::Whole(footer, bytes)
                }
                Object::Damaged => {
                    self.present_end = seq + 1;
                    LogItem::Damaged(seq)
                }
                Object::Absent if seq < confirmed_before => LogItem::Missing(seq..seq + 1),
                Object::Absent => {
                    self.hole.get_or_insert(seq);
                    continue;
                }
            };
            items.extend(self.hole.is_none().then_some(item));
        }
        if let Some(hole) = self.hole.take_if(|hole| *hole < self.confirmed) {
            // A running cluster may have written it since it was asked for. What is absent from now on is missing.
            (self.next, self.present_end) = (hole, hole);
        } else if self.next >= self.present_end + IN_FLIGHT {
            items.extend(self.skip_absent().await);
        }
        items
    }

    async fn read(&self, seq: u64) -> Object<(Footer, Bytes)> {
        if planted(Mistake::ListingBelieved) && self.source.listed_log(self.life, seq).await.is_none() {
            return Object::Absent;
        }
        self.source.log(self.life, seq, self.range).await
    }

    /// More objects in a row are absent than can have been on their way: the life ends here, unless a list names a later one.
    async fn skip_absent(&mut self) -> Option<LogItem> {
        let (from, listed) = (self.next, self.source.listed_log(self.life, self.next).await);
        if self.hole.is_some() {
            (self.next, self.is_over) = (listed.unwrap_or(from), listed.is_none());
            return None;
        }
        self.next = listed.unwrap_or(from).min(self.confirmed).max(from);
        (from < self.next).then_some(LogItem::Missing(from..self.next))
    }
}

impl Source {
    /// The first log object of a life that retention keeps.
    pub(crate) async fn first_log(&self, found: &IncarnationSurvey, life: LifeId) -> u64 {
        let first = found.newest().map_or(0, |newest| newest.first_log(life));
        // Without the newest document, the list says what is kept.
        if found.is_newest_lost { self.listed_log(life, first).await.unwrap_or(first) } else { first }
    }

    /// The first object from `from` on that was not made before a moment. No entry is later than its object, so earlier objects hold nothing
    /// from that moment on.
    pub(crate) async fn seek_log(&self, life: LifeId, mut from: u64, start_ms: u64) -> u64 {
        loop {
            let mut search = EndSearch::from(from);
            while let Some(seq) = search.next() {
                let footer = self.footer(life, seq).await.whole();
                search.note(seq, footer.is_some_and(|footer| footer.made.millis() < start_ms));
            }
            // The search takes a lost object for a needed one. The next readable one tells whether it is.
            match self.next_readable(life, search.end()).await {
                Some(footer) if footer.made.millis() < start_ms => from = footer.at.seq + 1,
                _ => return search.end(),
            }
        }
    }

    async fn next_readable(&self, life: LifeId, mut seq: u64) -> Option<Footer> {
        loop {
            seq = match self.footer(life, seq).await {
                Object::Whole(footer) => return Some(footer),
                Object::Damaged => seq + 1,
                Object::Absent => self.listed_log(life, seq + 1).await?,
            };
        }
    }
}
