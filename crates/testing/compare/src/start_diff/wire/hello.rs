//! TLS: the first message of a client, and whether the server continues the handshake.

use super::link::{Link, Route};
use super::variation::Expect::{Fails, Lenient, Refused, Works, WorksAlone};
use super::variation::{Outcome, Request, Variation};

const SERVER_NAME: u16 = 0;
const GROUPS: u16 = 10;
const POINT_FORMATS: u16 = 11;
const SIGNATURES: u16 = 13;
const ALPN: u16 = 16;
const VERSIONS: u16 = 43;
const KEY_SHARE: u16 = 51;

const X25519: u16 = 29;
/// Reserved value that keeps servers tolerant of unknown ones (RFC 8701).
const GREASE: u16 = 0x0a0a;

/// A ClientHello for TLS 1.2 and 1.3.
pub(super) struct Hello {
    record_version: u16,
    /// Maximum bytes in one record.
    record_len: usize,
    version: u16,
    session: Vec<u8>,
    suites: Vec<u16>,
    extensions: Vec<(u16, Vec<u8>)>,
}

/// Returns bytes after their length, which takes `width` bytes.
fn sized(width: usize, bytes: &[u8]) -> Vec<u8> {
    [&(bytes.len() as u32).to_be_bytes()[4 - width..], bytes].concat()
}

fn list(width: usize, numbers: &[u16]) -> Vec<u8> {
    sized(
        width,
        &numbers
            .iter()
            .flat_map(|number| number.to_be_bytes())
            .collect::<Vec<_>>(),
    )
}

impl Default for Hello {
    fn default() -> Hello {
        let share = [&X25519.to_be_bytes()[..], &sized(2, &[9; 32])].concat();
        Hello {
            record_version: 0x301,
            record_len: 1 << 14,
            version: 0x303,
            session: vec![1; 32],
            suites: vec![0x1301, 0xc02b],
            extensions: vec![
                (GROUPS, list(2, &[X25519, 23])),
                (POINT_FORMATS, vec![1, 0]),
                (SIGNATURES, list(2, &[0x403, 0x804])),
                (VERSIONS, list(1, &[0x304, 0x303])),
                (KEY_SHARE, sized(2, &share)),
            ],
        }
    }
}

impl Hello {
    fn remove(&mut self, kind: u16) {
        self.extensions.retain(|extension| extension.0 != kind);
    }

    fn set(&mut self, kind: u16, content: Vec<u8>) {
        self.remove(kind);
        self.extensions.push((kind, content));
    }

    fn name(&mut self, name: &str) {
        self.set(
            SERVER_NAME,
            sized(2, &[&[0], &sized(2, name.as_bytes())[..]].concat()),
        );
    }

    /// Offers application protocols, with TLS 1.2: in 1.3, a server can reject them after its first message.
    fn protocols(&mut self, names: &[&str]) {
        let names: Vec<_> = names.iter().flat_map(|name| sized(1, name.as_bytes())).collect();
        self.old().set(ALPN, sized(2, &names));
    }

    /// Offers TLS 1.2 only.
    fn old(&mut self) -> &mut Hello {
        self.remove(VERSIONS);
        self.remove(KEY_SHARE);
        self
    }

    /// Offers one group, and waits to be asked for its key.
    fn only_group(&mut self, group: u16) {
        self.set(GROUPS, list(2, &[group]));
        self.set(KEY_SHARE, vec![0, 0]);
    }
}

impl Request for Hello {
    const NAME: &str = "TLS";
    const ROUTES: &[Route] = &[Route::MemberTls, Route::ProxyTls];
    const VARIATIONS: &[Variation<Hello>] = &[
        ("TLS 1.2", Works, |r| _ = r.old()),
        ("record of SSL 3", Works, |r| r.record_version = 0x300),
        ("small records", Works, |r| r.record_len = 50),
        ("no session", Works, |r| r.session.clear()),
        ("unknown suites", Works, |r| r.suites.extend([GREASE, 0x2f, 0xff])),
        ("ChaCha20", Works, |r| r.suites = vec![0x1303, 0xcca9]),
        ("AES-256", Works, |r| r.suites = vec![0x1302, 0xc02c]),
        ("unknown extension", Works, |r| r.set(GREASE, vec![0])),
        ("padding", Works, |r| r.set(21, vec![0; 5000])),
        ("no point formats", Works, |r| r.remove(POINT_FORMATS)),
        ("unknown ticket", Works, |r| r.set(35, vec![7; 100])),
        ("status request", Works, |r| r.set(5, vec![1, 0, 0, 0, 0])),
        ("fragment length", Works, |r| r.set(1, vec![2])),
        ("unknown signatures", Works, |r| {
            r.set(SIGNATURES, list(2, &[GREASE, 0x203, 0x904, 0x403]))
        }),
        ("other name", Works, |r| r.name("Other_Name-1.example")),
        ("IPv4 address as name", Works, |r| r.name("127.0.0.1")),
        ("IPv6 address as name", Works, |r| r.name("::1")),
        ("protocols of gRPC", Works, |r| r.protocols(&["grpc-exp", "h2"])),
        ("protocols of curl", Works, |r| {
            r.protocols(&["http/1.0", "http/1.1"])
        }),
        ("unknown version", WorksAlone, |r| {
            r.set(VERSIONS, list(1, &[GREASE, 0x305, 0x304]))
        }),
        ("P-256 only", WorksAlone, |r| r.only_group(23)),
        ("P-384 only", WorksAlone, |r| r.only_group(24)),
        ("TLS 1.1", Fails, |r| r.old().version = 0x302),
        ("unknown protocol", Fails, |r| r.protocols(&["spdy/3"])),
        ("finite field only", Fails, |r| r.only_group(256)),
        ("TLS 1.2 without groups", Fails, |r| r.old().remove(GROUPS)),
        ("name with a final dot", Lenient, |r| r.name("a.b.example.")),
        ("name with a port", Refused("with a port"), |r| {
            r.name("a.b.example:2379")
        }),
        ("P-521 only", Refused("P-521"), |r| r.only_group(25)),
        ("CBC only", Refused("no CBC"), |r| r.old().suites = vec![0xc009]),
    ];

    fn send(&self, link: &mut Link) -> Outcome {
        let extension =
            |(kind, content): &(u16, Vec<u8>)| [&kind.to_be_bytes()[..], &sized(2, content)].concat();
        let extensions: Vec<_> = self.extensions.iter().flat_map(extension).collect();
        let hello = [
            self.version.to_be_bytes().into(),
            vec![5; 32],
            sized(1, &self.session),
            list(2, &self.suites),
            vec![1, 0],
            sized(2, &extensions),
        ];
        for part in [vec![1], sized(3, &hello.concat())]
            .concat()
            .chunks(self.record_len)
        {
            link.write(&[&[22], &self.record_version.to_be_bytes()[..], &sized(2, part)].concat())?;
        }
        let kind = link.read(3)?[0];
        let len = link.read_number(2)?;
        match (kind, &link.read(len)?[..]) {
            // After the type, length, version and random bytes of a ServerHello, the suite follows the session.
            (22, hello @ [2, ..]) => Ok(format!("{:02x?}", &hello[39 + usize::from(hello[38])..][..2])),
            (_, alert) => Err(format!("alert {alert:?}")),
        }
    }
}
