//! A client that watches all keys, and must see each event once and in order.

use crate::clients::{Clients, Flaw};
use oxetcd_api::etcdserverpb::WatchCreateRequest;
use oxetcd_sim::Check;
use oxetcd_watch::{Hub, QueueLimit, ReplyBody, ReplyQueue, Stream};
use std::sync::Arc;

pub(crate) struct Watcher {
    /// The first revision that it has not seen.
    pub(crate) next: i64,
    replies: Arc<ReplyQueue>,
    stream: Stream,
}

impl Watcher {
    /// Resumes a watcher that has lost its member, or begins at the first write.
    pub(crate) fn open(hub: &Arc<Hub>, clients: &mut Clients) -> Self {
        // So small that it falls behind.
        let replies = Arc::new(ReplyQueue::new(QueueLimit { replies: 3, size_bytes: 1 << 20 }));
        let watcher =
            Watcher { next: clients.resuming.pop().unwrap_or(2), stream: hub.open(replies.clone()), replies };
        watcher.create(if clients.flaw == Some(Flaw::ResumeAtCurrentRevision) { 0 } else { watcher.next });
        watcher
    }

    fn create(&self, start_revision: i64) {
        self.stream.create_watcher(&WatchCreateRequest { start_revision, ..WatchCreateRequest::prefix("") });
    }

    /// Checks the received responses. Returns whether there were any.
    pub(crate) fn receive(&mut self, clients: &mut Clients) -> Check<bool> {
        let mut replies = Vec::new();
        self.replies.take(usize::MAX, &mut replies);
        self.stream.drained();
        for reply in &replies {
            match &reply.body {
                ReplyBody::Created => {}
                ReplyBody::Compacted(revision) if *revision > self.next => {
                    self.next = *revision;
                    self.create(*revision);
                }
                ReplyBody::Events(events) => {
                    let got =
                        events.iter().map(|(event, _)| event.key_value()).collect::<Result<Vec<_>, _>>()?;
                    let revisions = self.next..=got.last().ok_or("a watcher gets no events")?.mod_revision;
                    let due = clients.events.iter().filter(|event| revisions.contains(&event.mod_revision));
                    if !due.eq(&got) {
                        return Err(format!("a watcher at revision {} gets {got:?}", self.next).into());
                    }
                    self.next = revisions.end() + 1;
                    clients.see("events");
                }
                other => return Err(format!("a watcher at revision {} gets {other:?}", self.next).into()),
            }
        }
        Ok(!replies.is_empty())
    }
}
