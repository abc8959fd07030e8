//! Waits until a client has ended its stream, without reading the requests that wait in the socket.

use std::time::Duration;

use tokio::io::Interest;
use tokio::net::TcpStream;

/// The time between two checks of a socket with unread bytes, on the portable side.
const CHECK_INTERVAL: Duration = Duration::from_millis(50);

pub(super) async fn end_of_stream(stream: &TcpStream) {
    #[cfg(target_os = "linux")]
    if !chronik_platform::is_portable() {
        // The end of the stream satisfies this interest, and unread bytes do not.
        let _ = stream.ready(Interest::PRIORITY).await;
        return;
    }
    // Boxed, so that its timer does not enlarge each connection on Linux.
    Box::pin(check_repeatedly(stream)).await;
}

async fn check_repeatedly(stream: &TcpStream) {
    while stream.ready(Interest::READABLE).await.is_ok_and(|ready| !ready.is_read_closed()) {
        tokio::time::sleep(CHECK_INTERVAL).await;
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncWriteExt;
    use tokio::net::TcpListener;
    use tokio::time::timeout;

    use super::*;

    #[tokio::test]
    async fn unread_bytes_are_no_end_and_do_not_hide_it() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let (stream, _) = listener.accept().await.unwrap();
        client.write_all(b"request").await.unwrap();
        stream.readable().await.unwrap();
        assert!(timeout(CHECK_INTERVAL * 2, end_of_stream(&stream)).await.is_err());
        assert!(timeout(CHECK_INTERVAL * 2, check_repeatedly(&stream)).await.is_err());
        drop(client);
        tokio::join!(end_of_stream(&stream), check_repeatedly(&stream));
        assert_eq!(stream.try_read(&mut [0; 10]).unwrap(), 7);
    }
}
