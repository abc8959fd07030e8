//! Requests to the plain client port of a node before version 0.7, which serves them nowhere else.

use std::io;
use std::time::Duration;

use bytes::Bytes;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

const CONNECTED_WITHIN: Duration = Duration::from_secs(2);

/// Sends a request over a new connection. The response has its length, the request does not.
pub async fn ask(host: &str, port: u16, frame: &[u8], bytes_max: usize) -> io::Result<Bytes> {
    let mut stream = timeout(CONNECTED_WITHIN, TcpStream::connect((host, port))).await??;
    stream.set_nodelay(true)?;
    stream.write_all(&[&(frame.len() as u32).to_be_bytes(), frame].concat()).await?;
    let length = stream.read_u32().await?;
    if length as usize > bytes_max {
        return Err(io::ErrorKind::InvalidData.into());
    }
    let mut response = length.to_be_bytes().to_vec();
    if stream.take(length.into()).read_to_end(&mut response).await? != length as usize {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    Ok(response.into())
}
