//! Asks a server to cancel a session's statement, on a connection of its own.

use crate::{
    settings::Host,
    tls::{Connector, Lingering},
};
use oxetcd_tls::ClientTls;
use std::{io, net::IpAddr, sync::Arc};
use tokio::net::{TcpStream, UnixStream};
use tokio_postgres::CancelToken;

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
