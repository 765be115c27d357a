//! The least that a durable write costs: TLS, one message to each follower and back, one append and one `fdatasync` in each
//! process, and the response. Each process has one thread and one client. There are no keys, elections or retries.
//!
//! A request is a length of four bytes, big endian, and that many bytes. The response is one byte.

use crate::error::{Error, Result};
use rustix::event::{PollFd, PollFlags, poll};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::{ClientConfig, ClientConnection, RootCertStore, ServerConfig, ServerConnection, StreamOwned};
use std::fs::File;
use std::io::{self, ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::sync::Arc;

/// Size of the log, which is filled with zeros first and then overwritten in a circle, so that a sync changes no metadata.
const LOG_BYTES: u64 = 16 << 20;
const PAGE_BYTES: usize = 4096;
const PREFIX_LEN: usize = 4;

#[derive(clap::Args)]
pub(crate) struct Options {
    /// Address for the client, which is the leader for a follower
    #[arg(long)]
    listen: SocketAddr,
    /// Addresses of running followers; only for the leader
    #[arg(long, value_delimiter = ',')]
    followers: Vec<SocketAddr>,
    /// File to create for the log
    #[arg(long)]
    log: PathBuf,
    #[arg(long)]
    cert_file: PathBuf,
    #[arg(long)]
    key_file: PathBuf,
    #[arg(long)]
    trusted_ca_file: PathBuf,
}

struct Log {
    file: File,
    end: u64,
}

struct Follower {
    stream: StreamOwned<ClientConnection, TcpStream>,
    /// Requests that it has not acknowledged.
    behind: usize,
}

/// Serves one client, and returns when that closes its connection.
pub(crate) fn serve(options: &Options) -> Result<()> {
    let (server, client) = tls(options).map_err(|error| Error::Precondition(format!("TLS: {error}")))?;
    let mut log = Log::create(options).map_err(|source| Error::File {
        path: options.log.display().to_string(),
        source,
    })?;
    let followers = options
        .followers
        .iter()
        .map(|address| Follower::connect(*address, &client));
    let mut followers = followers.collect::<io::Result<Vec<Follower>>>()?;
    let listener = TcpListener::bind(options.listen)?;
    println!("listening on {}", listener.local_addr()?);
    let (socket, _) = listener.accept()?;
    socket.set_nodelay(true)?;
    let mut stream = StreamOwned::new(ServerConnection::new(server).map_err(io::Error::other)?, socket);
    let mut request = Vec::new();
    while read_request(&mut stream, &mut request)? {
        for follower in &mut followers {
            follower.stream.write_all(&request)?;
            follower.behind += 1;
        }
        log.append(&request)?;
        await_quorum(&mut followers)?;
        stream.write_all(&[0])?;
    }
    Ok(())
}

fn tls(
    options: &Options,
) -> std::result::Result<(Arc<ServerConfig>, Arc<ClientConfig>), Box<dyn std::error::Error>> {
    #[expect(deprecated, reason = "tests need no post-quantum key exchange")]
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let certificate = CertificateDer::from_pem_file(&options.cert_file)?;
    let server = ServerConfig::builder_with_provider(provider.clone())
        .with_safe_default_protocol_versions()?
        .with_no_client_auth()
        .with_single_cert(
            vec![certificate],
            PrivateKeyDer::from_pem_file(&options.key_file)?,
        )?;
    let mut roots = RootCertStore::empty();
    roots.add(CertificateDer::from_pem_file(&options.trusted_ca_file)?)?;
    let client = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()?
        .with_root_certificates(roots)
        .with_no_client_auth();
    Ok((Arc::new(server), Arc::new(client)))
}

/// Reads a request with its length. Returns `false` at the end of the connection.
fn read_request(stream: &mut impl Read, request: &mut Vec<u8>) -> io::Result<bool> {
    let mut prefix = [0; PREFIX_LEN];
    match stream.read_exact(&mut prefix) {
        Err(error)
            if matches!(
                error.kind(),
                ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset
            ) =>
        {
            return Ok(false);
        }
        read => read?,
    }
    let len = u32::from_be_bytes(prefix);
    if u64::from(len) > LOG_BYTES / 2 {
        return Err(io::Error::other("a request is longer than half of the log"));
    }
    request.resize(PREFIX_LEN + len as usize, 0);
    request[..PREFIX_LEN].copy_from_slice(&prefix);
    stream.read_exact(&mut request[PREFIX_LEN..])?;
    Ok(true)
}

/// Blocks until this process and the followers that have all requests are a majority.
fn await_quorum(followers: &mut [Follower]) -> io::Result<()> {
    while followers.iter().filter(|follower| follower.behind == 0).count() < followers.len().div_ceil(2) {
        let mut sockets = Vec::from_iter(
            followers
                .iter()
                .map(|follower| PollFd::new(&follower.stream.sock, PollFlags::IN)),
        );
        poll(&mut sockets, None)?;
        let readable = Vec::from_iter(sockets.iter().map(|socket| !socket.revents().is_empty()));
        for (follower, _) in followers
            .iter_mut()
            .zip(readable)
            .filter(|(_, is_readable)| *is_readable)
        {
            follower.receive()?;
        }
    }
    Ok(())
}

impl Follower {
    fn connect(address: SocketAddr, config: &Arc<ClientConfig>) -> io::Result<Follower> {
        let socket = TcpStream::connect(address)?;
        socket.set_nodelay(true)?;
        let connection = ClientConnection::new(config.clone(), ServerName::from(address.ip()));
        Ok(Follower {
            stream: StreamOwned::new(connection.map_err(io::Error::other)?, socket),
            behind: 0,
        })
    }

    /// Takes the acknowledgements of one read. It can have none, but a session ticket.
    fn receive(&mut self) -> io::Result<()> {
        let StreamOwned { conn, sock } = &mut self.stream;
        if conn.read_tls(sock)? == 0 {
            return Err(ErrorKind::UnexpectedEof.into());
        }
        let acknowledged = conn
            .process_new_packets()
            .map_err(io::Error::other)?
            .plaintext_bytes_to_read();
        conn.reader().read_exact(&mut vec![0; acknowledged])?;
        self.behind = self.behind.saturating_sub(acknowledged);
        Ok(())
    }
}

impl Log {
    fn create(options: &Options) -> io::Result<Log> {
        let mut file = File::create_new(&options.log)?;
        // Larger writes would make larger folios, and each sync would count a whole one as written.
        for _ in (0..LOG_BYTES).step_by(PAGE_BYTES) {
            file.write_all(&[0; PAGE_BYTES])?;
        }
        file.sync_all()?;
        Ok(Log { file, end: 0 })
    }

    fn append(&mut self, record: &[u8]) -> io::Result<()> {
        if self.end + record.len() as u64 > LOG_BYTES {
            self.end = 0;
        }
        self.file.write_all_at(record, self.end)?;
        self.end += record.len() as u64;
        self.file.sync_data()
    }
}
