//! The two kinds of streams, and their paths.

/// The kinds of streams.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// Appends.
    MsgApp,
    /// All other messages. It also carries appends while their own stream is not open.
    Message,
}

impl Kind {
    pub(crate) const ALL: [Kind; 2] = [Kind::MsgApp, Kind::Message];

    /// The path prefix, which the dialing member's id follows.
    pub(crate) fn prefix(self) -> &'static str {
        match self {
            Kind::MsgApp => "/raft/stream/msgapp/",
            Kind::Message => "/raft/stream/message/",
        }
    }

    /// The stream's name in the log messages that etcd has too.
    pub(crate) fn etcd_name(self) -> &'static str {
        match self {
            Kind::MsgApp => "stream MsgApp v2",
            Kind::Message => "stream Message",
        }
    }

    /// The stream's name in our own log messages.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Kind::MsgApp => "msgapp stream",
            Kind::Message => "message stream",
        }
    }
}
