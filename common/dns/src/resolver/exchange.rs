//! One question to one name server.

use hickory_proto::op::{Message, MessageType};
use std::{
    io,
    net::{Ipv4Addr, Ipv6Addr, SocketAddr},
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpStream, UdpSocket},
};

/// Asks over UDP unless `only_tcp` is set, and over TCP if that response is truncated. It has no timeout.
pub(super) async fn ask(server: SocketAddr, question: &Message, only_tcp: bool) -> io::Result<Message> {
    let encoded = question.to_vec().map_err(io::Error::other)?;
    if !only_tcp && let Some(response) = over_udp(server, question, &encoded).await? {
        return Ok(response);
    }
    let mut stream = TcpStream::connect(server).await?;
    let length = u16::try_from(encoded.len()).map_err(io::Error::other)?;
    stream.write_all(&[&length.to_be_bytes(), &encoded[..]].concat()).await?;
    let mut response = vec![0; stream.read_u16().await?.into()];
    stream.read_exact(&mut response).await?;
    response_to(question, &response).ok_or_else(|| io::Error::other("invalid DNS response"))
}

/// `None` if the response is truncated.
async fn over_udp(server: SocketAddr, question: &Message, encoded: &[u8]) -> io::Result<Option<Message>> {
    /// The flag TC in a header's third byte. It is read first, because the rest may end within a record.
    const TRUNCATED: u8 = 0x02;
    let any = if server.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let socket = UdpSocket::bind(SocketAddr::new(any, 0)).await?;
    socket.connect(server).await?;
    socket.send(encoded).await?;
    let mut buffer = vec![0; u16::MAX.into()];
    loop {
        let length = socket.recv(&mut buffer).await?;
        let datagram = &buffer[..length];
        if datagram.starts_with(&encoded[..2]) && datagram.get(2).is_some_and(|flags| flags & TRUNCATED != 0)
        {
            return Ok(None);
        }
        // Any other datagram may be forged, and must not end the wait.
        if let Some(response) = response_to(question, datagram) {
            return Ok(Some(response));
        }
    }
}

/// Decodes `bytes`, if they answer `question`. A server may leave the question out of an error.
fn response_to(question: &Message, bytes: &[u8]) -> Option<Message> {
    Message::from_vec(bytes).ok().filter(|response| {
        response.metadata.id == question.metadata.id
            && response.metadata.message_type == MessageType::Response
            && (response.queries == question.queries
                || response.queries.is_empty() && response.answers.is_empty())
    })
}
