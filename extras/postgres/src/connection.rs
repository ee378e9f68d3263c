//! One connection to the database.
//!
//! It has no task of its own. The caller's future does its I/O, so dropping a call closes the socket.

use crate::{
    error::{Error, Result},
    settings::{Host, Settings},
    tls::{Connector, Lingering, Stream},
};
use oxetcd_tls::ClientTls;
use std::{
    collections::{HashMap, hash_map::Entry},
    error::Error as _,
    future::poll_fn,
    io,
    net::IpAddr,
    pin::pin,
    sync::Arc,
    task::{Context, Poll, Waker},
    time::Duration,
};
use tokio::{
    net::{TcpStream, UnixStream},
    time::{Instant, sleep, timeout},
};
use tokio_postgres::{
    AsyncMessage, CancelToken, Client, Config, Row, Socket, Statement,
    config::SslMode,
    error::{DbError, Severity, SqlState},
    types::{ToSql, Type},
};

/// A call fails once the connection has neither sent nor received anything for this long.
pub(crate) const SILENCE_TIMEOUT: Duration = Duration::from_secs(10);

/// The pauses before successive cancel requests. Several are sent, because a request that arrives between two
/// statements has no effect.
const CANCEL_PAUSES: [Duration; 3] =
    [Duration::from_millis(500), Duration::from_millis(500), Duration::from_secs(4)];

/// Tests that no connection pooler is in between. Without one, these two settings come from this client's
/// startup message. A pooler opens its sessions itself, and applies the settings with `SET`.
const IS_DIRECT: &str = "SELECT bool_and(source = 'client') FROM pg_settings WHERE name IN ('application_name', 'client_encoding')";

/// Changes settings for the whole session, except those that the URL's `options` have chosen.
const SET_FOR_SESSION: &str = "\
    SELECT set_config(name, value::text, false) FROM unnest($1, $2) wanted (name, value) JOIN pg_settings USING (name) \
    WHERE source <> 'client'";

/// The parameters of a statement. With their types given, it needs no name and only one round trip.
pub(crate) type Parameters<'a> = &'a [(&'a (dyn ToSql + Sync), Type)];

pub(crate) struct Connection {
    client: Client,
    driver: Driver,
    /// Its prepared statements, by the keys that their callers gave.
    statements: HashMap<i64, Statement>,
    target: Target,
    /// Whether the connection is known to go straight to the server, without a pooler.
    is_direct: bool,
}

/// How a connection's last call has ended.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Health {
    Idle,
    /// A call was abandoned or has timed out, and may still be running.
    Busy,
    /// A call failed in a way that suggests a failover.
    Broken,
}

struct Driver {
    socket: tokio_postgres::Connection<Socket, Stream>,
    /// The server's warnings during the last call.
    warnings: Vec<DbError>,
    health: Health,
}

impl Connection {
    /// Connects to one address of `host`, which must accept writes.
    pub(crate) async fn open(
        settings: &Settings,
        host: &Host,
        address: Option<IpAddr>,
    ) -> Result<Connection> {
        let mut config = settings.config_for(host, address)?;
        let target = || Target { host: host.clone(), address, tls: host.ssl.client.clone() };
        let modes = if host.is_unix() { &[SslMode::Disable] } else { host.ssl.modes };
        let is_rejected = |error: &Error| error.is(&SqlState::INVALID_AUTHORIZATION_SPECIFICATION);
        let first = match Connection::open_with(settings, config.ssl_mode(modes[0]), target()).await {
            Err(error) if is_rejected(&error) || error.io_kind() == Some(io::ErrorKind::InvalidData) => error,
            opened => return opened,
        };
        let Some(fallback) = modes.get(1) else { return Err(first) };
        let opened = Connection::open_with(settings, config.ssl_mode(*fallback), target()).await;
        opened.map_err(|second| if second.is(&SqlState::INVALID_PASSWORD) { second } else { first })
    }

    async fn open_with(settings: &Settings, config: &Config, target: Target) -> Result<Connection> {
        let limit = 2 * settings.connect_timeout;
        let connected =
            timeout(limit, config.connect(Connector::new(target.tls.clone(), &target.host.name))).await;
        // The driver has no error kind for this.
        let is_read_only = |error: &tokio_postgres::Error| {
            error.source().is_some_and(|source| source.to_string() == "database does not allow writes")
        };
        match connected.map_err(|_| Error::Timeout(limit))? {
            Ok((client, socket)) => {
                let driver = Driver { socket, warnings: Vec::new(), health: Health::Idle };
                Ok(Connection { client, driver, statements: HashMap::new(), target, is_direct: false })
            }
            Err(error) if is_read_only(&error) => Err(Error::ReadOnly),
            Err(error) => Err(error.into()),
        }
    }

    /// Finds out whether [`Connection::cancel`] may send requests.
    pub(crate) async fn detect_pooler(&mut self) -> Result<()> {
        match self.query(IS_DIRECT, &[]).await {
            Ok(rows) => self.is_direct = rows.first().is_some_and(|row| row.try_get(0).unwrap_or(false)),
            Err(error) if error.suggests_failover() => return Err(error),
            Err(_) => {}
        }
        Ok(())
    }

    /// Asks the server to drop a silent connection as soon as this side does. By default the server keeps the
    /// session for two hours, so a few network outages would use up the role's connections. Behind a pooler
    /// this does nothing, because its sessions are shared with other clients.
    pub(crate) async fn request_keepalives(&mut self, settings: &Settings) -> Result<()> {
        if !self.is_direct || self.target.host.is_unix() {
            return Ok(());
        }
        let (names, values): (Vec<_>, Vec<_>) = settings.server_keepalives().into_iter().unzip();
        match self.query(SET_FOR_SESSION, &[(&names, Type::TEXT_ARRAY), (&values, Type::INT8_ARRAY)]).await {
            Err(error) if error.suggests_failover() => Err(error),
            // A hosted database may withhold the settings.
            Ok(_) | Err(_) => Ok(()),
        }
    }

    /// Runs one statement, in one round trip.
    pub(crate) async fn query(&mut self, sql: &str, parameters: Parameters<'_>) -> Result<Vec<Row>> {
        self.query_within(SILENCE_TIMEOUT, sql, parameters).await
    }

    /// [`Connection::query`], during which the server may be silent for `limit`.
    pub(crate) async fn query_within(
        &mut self,
        limit: Duration,
        sql: &str,
        parameters: Parameters<'_>,
    ) -> Result<Vec<Row>> {
        self.driver.run(self.client.query_typed(sql, parameters), limit).await
    }

    /// [`Connection::query_within`], but the first call with `key` prepares the statement. Use it through
    /// [`Prepared`](crate::log::Prepared).
    pub(crate) async fn query_prepared(
        &mut self,
        limit: Duration,
        key: i64,
        sql: &str,
        parameters: Parameters<'_>,
    ) -> Result<Vec<Row>> {
        let (values, types): (Vec<_>, Vec<_>) = parameters.iter().cloned().unzip();
        let statement = match self.statements.entry(key) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(new) => {
                new.insert(self.driver.run(self.client.prepare_typed(sql, &types), SILENCE_TIMEOUT).await?)
            }
        };
        self.driver.run(self.client.query(&*statement, &values), limit).await
    }

    /// Runs two statements in order, in one round trip.
    pub(crate) async fn query_pair(
        &mut self,
        first: (&str, Parameters<'_>),
        second: (&str, Parameters<'_>),
    ) -> Result<(Vec<Row>, Vec<Row>)> {
        let client = &self.client;
        // After an error of the first, the second still runs.
        let both = async {
            let (first, second) = tokio::join!(biased; client.query_typed(first.0, first.1), client.query_typed(second.0, second.1));
            Ok((first?, second?))
        };
        self.driver.run(both, SILENCE_TIMEOUT).await
    }

    /// Runs statements without parameters. Outside a transaction they form one.
    pub(crate) async fn execute(&mut self, sql: &str, limit: Duration) -> Result<()> {
        self.driver.run(self.client.batch_execute(sql), limit).await
    }

    /// The server's warnings during the last call.
    pub(crate) fn warnings(&self) -> &[DbError] {
        &self.driver.warnings
    }

    pub(crate) fn health(&self) -> Health {
        self.driver.health
    }

    /// Cancels the running statements, and closes the connection when they have ended. Gives up on a silent
    /// server.
    ///
    /// Behind a pooler it only closes the connection, because PgBouncer 1.18 crashes if the sender of a
    /// cancel request disconnects while that request is being forwarded.
    pub(crate) async fn cancel(self) {
        let Connection { client, mut driver, statements, target, is_direct: true } = self else { return };
        let token = client.cancel_token();
        // Without its client, the driver ends after the last response.
        drop((statements, client));
        for pause in CANCEL_PAUSES {
            if timeout(pause, poll_fn(|context| driver.poll_failure(context))).await.is_ok()
                || !matches!(timeout(SILENCE_TIMEOUT, target.cancel(&token)).await, Ok(Ok(())))
            {
                return;
            }
        }
    }

    /// Whether the server has not closed this idle connection.
    pub(crate) fn is_open(&mut self) -> bool {
        self.driver.poll_failure(&mut Context::from_waker(Waker::noop())).is_pending()
    }
}

impl Driver {
    async fn run<T>(
        &mut self,
        call: impl Future<Output = std::result::Result<T, tokio_postgres::Error>>,
        limit: Duration,
    ) -> Result<T> {
        self.warnings.clear();
        self.health = Health::Busy;
        let mut call = pin!(call);
        let mut silence = pin!(sleep(limit));
        let result = poll_fn(|context| {
            // The call queues its request for the socket, which then queues the response for the call.
            if let Poll::Ready(result) = call.as_mut().poll(context) {
                return Poll::Ready(result.map_err(Error::from));
            }
            let failure = self.poll_failure(context);
            match (call.as_mut().poll(context), failure) {
                (Poll::Ready(result), _) => return Poll::Ready(result.map_err(Error::from)),
                (Poll::Pending, Poll::Ready(error)) => return Poll::Ready(Err(error)),
                (Poll::Pending, Poll::Pending) => {}
            }
            // Unless the timer has fired, it is the socket that woke this task.
            if !silence.is_elapsed() {
                silence.as_mut().reset(Instant::now() + limit);
            }
            silence.as_mut().poll(context).map(|()| Err(Error::Timeout(limit)))
        })
        .await;
        self.health = match &result {
            Err(Error::Timeout(_)) => Health::Busy,
            Err(error) if error.suggests_failover() => Health::Broken,
            _ => Health::Idle,
        };
        result
    }

    /// Does the socket's I/O. Ready only when the connection has ended.
    fn poll_failure(&mut self, context: &mut Context<'_>) -> Poll<Error> {
        loop {
            match std::task::ready!(self.socket.poll_message(context)) {
                Some(Ok(AsyncMessage::Notice(notice)))
                    if notice.parsed_severity() == Some(Severity::Warning) =>
                {
                    self.warnings.push(notice);
                }
                Some(Ok(_)) => {}
                Some(Err(error)) => return Poll::Ready(error.into()),
                None => return Poll::Ready(Error::Disconnected),
            }
        }
    }
}

// Asks a server to cancel a session's statement, on a connection of its own.

/// The server that a session is on.
pub(crate) struct Target {
    pub(crate) host: Host,
    pub(crate) address: Option<IpAddr>,
    pub(crate) tls: Option<Arc<ClientTls>>,
}

impl Target {
    /// Returns when the server has handled the request.
    pub(crate) async fn cancel(&self, token: &CancelToken) -> io::Result<()> {
        let Host { name, port, .. } = &self.host;
        let connector = Connector::new(self.tls.clone(), name);
        let sent = if self.host.is_unix() {
            let socket = UnixStream::connect(format!("{name}/.s.PGSQL.{port}")).await?;
            token.cancel_query_raw(Lingering(socket), connector).await
        } else {
            let address = self.address.map_or_else(|| name.clone(), |address| address.to_string());
            token.cancel_query_raw(Lingering(TcpStream::connect((address, *port)).await?), connector).await
        };
        sent.map_err(io::Error::other)
    }
}
