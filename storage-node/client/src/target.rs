//! The target: writing whole keys and libraries.

use crate::{
    Result,
    clock::{Timer, pause},
    endpoint::Endpoint,
    key::{Content, Key},
    limits::{BATCH_BYTES_MAX, BATCH_MAX, IN_FLIGHT_MAX},
    output::log,
    restore,
    server::{Libraries, Server},
    wire::{Reply, Request},
};
use std::collections::BTreeSet;

pub struct Target {
    pub server: Server,
    /// Keys with a write whose outcome stayed unknown. A node that was frozen or cut off may apply it much later.
    pub doubted: BTreeSet<Key>,
}

impl Target {
    pub fn connect(endpoint: Endpoint) -> Result<Target> {
        let server = Server::connect(endpoint)?;
        if server.is_cluster() {
            return Err(server
                .endpoint
                .fails("expects cluster clients: name Strata's port for plain clients, usually 6379, or a single Redis"));
        }
        Ok(Target { server, doubted: BTreeSet::new() })
    }

    /// Sends each write at most once. If an outcome is unknown, it returns only when that write can no longer be queued.
    pub fn write(&mut self, requests: &[Request]) -> Result<Vec<Reply>> {
        let mut replies = Vec::with_capacity(requests.len());
        while replies.len() < requests.len() {
            let answered = self.server.send(window(&requests[replies.len()..]))?;
            let (is_unknown, failed) =
                (answered.iter().any(Reply::is_unknown), answered.iter().find(|reply| reply.is_temporary()).cloned());
            replies.extend(answered);
            if let Some(Reply::Error(error)) = failed {
                log(format!("{}: a write failed ({error}); its keys are copied again", self.server.endpoint));
                replies.resize(requests.len(), Reply::Error("TRYAGAIN not sent after an earlier failure".to_owned()));
            }
            if is_unknown {
                pause(IN_FLIGHT_MAX);
            }
        }
        Ok(replies)
    }

    /// Makes each key hold its content. A value that the target refuses is deleted there, and becomes [`Content::Unsupported`].
    pub fn put(&mut self, items: &mut [(Key, Content)]) -> Result<()> {
        let (mut open, mut failing_since): (Vec<_>, _) = (items.iter_mut().collect(), None);
        while !open.is_empty() {
            let each: Vec<Vec<Request>> =
                open.iter().map(|(key, content)| restore::requests(key, content, self.server.is_strata())).collect();
            let counts: Vec<usize> = each.iter().map(Vec::len).collect();
            let replies = self.write(&each.into_iter().flatten().collect::<Vec<_>>())?;
            let mut rest = &replies[..];
            for (item, count) in std::mem::take(&mut open).into_iter().zip(counts) {
                let own = rest.split_off(..count).expect("every request has a reply");
                let Some(error) = own.iter().find_map(Reply::error) else { continue };
                if own.iter().any(Reply::is_unknown) {
                    self.doubted.insert(item.0.clone());
                }
                if !own.iter().any(Reply::is_temporary) {
                    if !matches!(item.1, Content::Present(..)) {
                        return Err(self.server.endpoint.fails(format!("refuses to delete {} ({error})", item.0)));
                    }
                    item.1 = refusal(error);
                }
                open.push(item);
            }
            if let Some(failed) = replies.iter().find(|reply| reply.is_temporary()) {
                self.server.back_off(*failing_since.get_or_insert_with(Timer::start), failed)?;
            }
        }
        Ok(())
    }

    /// Sends a write that may be repeated, until it succeeds.
    pub fn insist(&mut self, request: &Request) -> Result<()> {
        let timer = Timer::start();
        loop {
            match self.write(std::slice::from_ref(request))?.remove(0) {
                failed if failed.is_temporary() => self.server.back_off(timer, &failed)?,
                Reply::Error(error) => return Err(self.server.endpoint.fails(format!("refuses {} ({error})", request.name()))),
                _ => return Ok(()),
            }
        }
    }

    /// Changes the libraries that were copied from `before` to `now`. Other libraries of the target stay.
    pub fn put_libraries(&mut self, before: &Libraries, now: &Libraries) -> Result<()> {
        // Changed ones go first, too: a function may have moved between libraries.
        for (name, _) in before.iter().filter(|(name, code)| now.get(*name) != Some(code)) {
            // A repeated request finds no library.
            self.server.try_ask(Request::new("FUNCTION DELETE").bytes(name))?;
        }
        now.values().try_for_each(|code| self.insist(&Request::new("FUNCTION LOAD REPLACE").bytes(code)))
    }
}

/// What becomes of a value that the target refuses.
pub fn refusal(error: &str) -> Content {
    // What follows a comma may repeat the arguments.
    Content::Unsupported(format!("the target answers {}", error.split(',').next().unwrap_or(error)))
}

/// The first requests, as many as the queue of one shard takes easily.
pub(crate) fn window(requests: &[Request]) -> &[Request] {
    let mut bytes = 0;
    let fitting = requests.iter().take(BATCH_MAX).take_while(|request| {
        let has_room = bytes < BATCH_BYTES_MAX;
        bytes += request.size();
        has_room
    });
    &requests[..fitting.count()]
}
