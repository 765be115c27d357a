//! TLS and authentication of a cluster.
//!
//! Clients reach a member through a tunnel in this process, which adds TLS and a client certificate. Those that speak
//! HTTP/2 by themselves then need no TLS of their own.

use e2e::{Authority, Identity};
use etcd_client::{Client, Permission};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ClientConfig, RootCertStore};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsConnector;

/// The user of the clients that log in.
pub(crate) const USER: &str = "application";
pub(crate) const PASSWORD: &str = "made-up";

/// The certificates of a run.
pub(crate) struct Security {
    authority: Authority,
    /// Shared by all members, because a proxy's connections come from the address of the member behind it.
    member: Identity,
    root: Identity,
    /// Names no user, so its clients can do nothing without a token.
    anonymous: Identity,
}

/// The addresses at which clients without TLS reach a member.
#[derive(Clone, Copy)]
pub(crate) struct Entrances {
    /// For clients that do not log in, and may do everything.
    pub(crate) root: SocketAddr,
    /// For clients that log in as [`USER`]. `None` without authentication.
    pub(crate) login: Option<SocketAddr>,
}

impl Security {
    pub(crate) fn new(members: &[IpAddr]) -> Security {
        let authority = Authority::new();
        Security {
            member: authority.issue_for("member", 1, members),
            root: authority.issue("root", 2),
            anonymous: authority.issue("anonymous", 3),
            authority,
        }
    }

    /// Returns the names and values of a member's flags.
    pub(crate) fn member_flags(&self) -> Vec<(String, String)> {
        let tls = [
            ("cert-file", self.member.certificate.clone()),
            ("key-file", self.member.key.clone()),
            ("trusted-ca-file", self.authority.file()),
            ("client-cert-auth", true.to_string()),
        ];
        let mut flags = vec![("bcrypt-cost".to_owned(), 4.to_string())];
        for prefix in ["", "peer-"] {
            flags.extend(
                tls.clone()
                    .map(|(name, value)| (format!("{prefix}{name}"), value)),
            );
        }
        flags
    }

    /// Returns the flags with which `quoratectl` acts as root.
    pub(crate) fn operator_flags(&self) -> Vec<String> {
        let mut flags = self.root.flags().to_vec();
        flags.push(format!("--cacert={}", self.authority.file()));
        flags
    }

    /// Starts the tunnels to a member.
    pub(crate) async fn entrances(&self, member: SocketAddr) -> anyhow::Result<Entrances> {
        Ok(Entrances {
            root: tunnel(self.connector(&self.root)?, member).await?,
            login: Some(tunnel(self.connector(&self.anonymous)?, member).await?),
        })
    }

    fn connector(&self, identity: &Identity) -> anyhow::Result<TlsConnector> {
        let mut roots = RootCertStore::empty();
        roots.add(CertificateDer::from_pem_file(self.authority.file())?)?;
        #[expect(deprecated, reason = "tests need no post-quantum key exchange")]
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let mut config = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()?
            .with_root_certificates(roots)
            .with_client_auth_cert(
                vec![CertificateDer::from_pem_file(&identity.certificate)?],
                PrivateKeyDer::from_pem_file(&identity.key)?,
            )?;
        config.alpn_protocols = vec![b"h2".to_vec()];
        Ok(Arc::new(config).into())
    }
}

/// Forwards connections over TLS. Returns the address to connect to.
async fn tunnel(connector: TlsConnector, member: SocketAddr) -> std::io::Result<SocketAddr> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
    let address = listener.local_addr()?;
    tokio::spawn(async move {
        loop {
            if let Ok((client, _)) = listener.accept().await {
                tokio::spawn(forward(client, connector.clone(), member));
            }
        }
    });
    Ok(address)
}

async fn forward(mut client: TcpStream, connector: TlsConnector, member: SocketAddr) -> std::io::Result<()> {
    let socket = TcpStream::connect(member).await?;
    client.set_nodelay(true)?;
    socket.set_nodelay(true)?;
    let mut member = connector.connect(member.ip().into(), socket).await?;
    tokio::io::copy_bidirectional(&mut client, &mut member).await?;
    Ok(())
}

/// Creates the users, and enables authentication. Can be repeated after an error.
pub(crate) async fn enable_authentication(mut root: Client) -> anyhow::Result<()> {
    for name in ["root", USER] {
        // These may exist already. If they are missing, the grant fails.
        let _ = root.user_add(name, PASSWORD, None).await;
        let _ = root.role_add(name).await;
        root.user_grant_role(name, name).await?;
    }
    root.role_grant_permission(USER, Permission::read_write("").with_all_keys())
        .await?;
    root.auth_enable().await?;
    Ok(())
}
