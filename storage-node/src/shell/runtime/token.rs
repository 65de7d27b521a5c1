//! What travels with a command: the way back to its client, and its trace if it is sampled.

use crate::{host::Outcome, shell::client::completions::Completion};
use strata_telemetry::child_span;
use tokio::sync::{OwnedSemaphorePermit, oneshot};
use tracing::Span;

/// Names a waiting client.
#[derive(Debug)]
pub struct Token {
    client: Client,
    /// Boxed, since few commands have one and all are moved often.
    trace: Option<Box<Trace>>,
    /// Boxed likewise.
    permit: Option<Box<OwnedSemaphorePermit>>,
}

#[derive(Debug)]
enum Client {
    /// The second sender is that of [`Token::withdrawable`].
    Alone(oneshot::Sender<Outcome>, Option<oneshot::Sender<()>>),
    InBatch(Completion),
}

#[derive(Debug)]
struct Trace {
    stage: Span,
    parent: Span,
}

impl Token {
    /// A token whose stages are children of `span`, and where its outcome arrives.
    pub fn channel(span: &Span) -> (Token, oneshot::Receiver<Outcome>) {
        let (client, outcome) = oneshot::channel();
        (Token::new(Client::Alone(client, None), span), outcome)
    }

    /// Likewise for one of many commands whose outcomes arrive in one queue.
    pub(in crate::shell) fn in_batch(completion: Completion, span: &Span) -> Token {
        Token::new(Client::InBatch(completion), span)
    }

    /// Another token in the same trace, for an attempt whose outcome may not be the last.
    pub(in crate::shell) fn fork(&self) -> (Token, oneshot::Receiver<Outcome>) {
        Token::channel(&self.trace.as_ref().map_or_else(Span::none, |trace| trace.parent.clone()))
    }

    fn new(client: Client, span: &Span) -> Token {
        let trace = (!span.is_disabled()).then(|| Box::new(Trace { stage: Span::none(), parent: span.clone() }));
        Token { client, trace, permit: None }
    }

    /// Keeps a permit until the command is answered, whether or not its client takes the reply.
    pub(in crate::shell) fn hold(&mut self, permit: OwnedSemaphorePermit) {
        self.permit = Some(Box::new(permit));
    }

    /// Ends the span of the stage that the command is in, and begins the next.
    pub fn enter(&mut self, stage: &'static str) {
        if let Some(trace) = &mut self.trace {
            trace.stage = child_span!(&trace.parent, "stage", otel.name = stage);
        }
    }

    /// The span of the stage that a sampled command is in.
    pub fn stage(&self) -> Option<&Span> {
        self.trace.as_ref().map(|trace| &trace.stage)
    }

    /// Answers the client; the outcome comes back if it went away.
    pub fn send(self, outcome: Outcome) -> Result<(), Outcome> {
        drop((self.trace, self.permit));
        match self.client {
            Client::Alone(client, _) => client.send(outcome)?,
            Client::InBatch(mut completion) => completion.complete(outcome),
        }
        Ok(())
    }

    /// Returns the client's interest in a blocking command. Dropping it withdraws the command from another node; the outcome still arrives.
    pub(in crate::shell) fn withdrawable(&mut self) -> oneshot::Receiver<()> {
        let (sender, interest) = oneshot::channel();
        if let Client::Alone(_, withdrawal) = &mut self.client {
            *withdrawal = Some(sender);
        }
        interest
    }

    /// Takes the channel that closes when the client drops that interest.
    pub(in crate::shell) fn take_withdrawal(&mut self) -> Option<oneshot::Sender<()>> {
        if let Client::Alone(_, withdrawal) = &mut self.client { withdrawal.take() } else { None }
    }
}
