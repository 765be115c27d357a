//! The ways in which a case differs from the plain one.

use super::Files;
use super::encode::{Key, Template, sequence, value};

type Variation<T> = (&'static str, fn(&mut T));

macro_rules! key {
    ($name:literal) => {
        (concat!("key ", $name), |it| {
            it.key = Key::File(include_str!(concat!("../../../keys/", $name, ".pem")))
        })
    };
}

/// Sets a name constraint. `list` is 0xa0 to permit and 0xa1 to exclude.
fn constrain(it: &mut Template, list: u8, name: &[u8]) {
    it.set(30, true, sequence(&[&value(list, &[&sequence(&[name])])]));
}

pub(super) const CERTIFICATES: &[Variation<Template>] = &[
    key!("p384"),
    key!("p521"),
    key!("ed25519"),
    key!("rsa1024"),
    key!("rsa2048"),
    key!("rsa2560"),
    key!("rsa5120"),
    key!("rsa-exponent-3"),
    key!("rsa-three-primes"),
    ("version 1", |it| it.is_version_1 = true),
    ("SHA-512", |it| it.hash_bits = 512),
    ("SHA-1", |it| it.hash_bits = 160),
    ("expired", |it| it.validity[1] = "210101000000Z"),
    ("not yet valid", |it| it.validity[0] = "490101000000Z"),
    ("date with a zone", |it| it.validity[0] = "6001010000+0100"),
    ("serial 0", |it| it.serial = &[0]),
    ("long serial", |it| it.serial = &[7; 30]),
    ("padded serial", |it| it.serial = &[0, 1]),
    ("negative serial", |it| it.serial = &[0x80]),
    ("BMPString", |it| it.name = value(0x1e, &[b"\0a"])),
    ("invalid PrintableString", |it| it.name = value(0x13, &[b"a_b"])),
    ("CA:TRUE", |it| it.set(19, true, sequence(&[b"\x01\x01\xff"]))),
    ("CA:FALSE", |it| it.set(19, true, sequence(&[b"\x01\x01\0"]))),
    ("no basic constraints", |it| it.remove(19)),
    ("path length 0", |it| {
        it.set(19, true, sequence(&[b"\x01\x01\xff\x02\x01\0"]))
    }),
    ("only digitalSignature", |it| {
        it.set(15, true, value(3, &[b"\x07\x80"]))
    }),
    ("only keyCertSign", |it| {
        it.set(15, true, value(3, &[b"\x02\x04"]))
    }),
    ("any purpose", |it| {
        it.set(37, false, sequence(&[b"\x06\x04\x55\x1d\x25\0"]))
    }),
    ("only serverAuth", |it| {
        it.set(
            37,
            false,
            sequence(&[b"\x06\x08\x2b\x06\x01\x05\x05\x07\x03\x01"]),
        )
    }),
    ("only clientAuth", |it| {
        it.set(37, true, sequence(&[b"\x06\x08\x2b\x06\x01\x05\x05\x07\x03\x02"]))
    }),
    ("critical policies", |it| {
        it.set(32, true, sequence(&[&sequence(&[b"\x06\x02\x2a\x03"])]))
    }),
    ("other policy", |it| {
        it.set(32, false, sequence(&[&sequence(&[b"\x06\x02\x2a\x04"])]))
    }),
    ("any policy", |it| {
        it.set(32, false, sequence(&[&sequence(&[b"\x06\x04\x55\x1d\x20\0"])]))
    }),
    ("policy mapping", |it| {
        it.set(
            33,
            true,
            sequence(&[&sequence(&[b"\x06\x02\x2a\x03\x06\x02\x2a\x04"])]),
        )
    }),
    ("inhibits any policy", |it| it.set(54, true, value(2, &[&[0]]))),
    ("explicit policy", |it| {
        it.set(36, true, sequence(&[b"\x80\x01\0"]))
    }),
    ("unknown extension", |it| it.set(99, false, sequence(&[]))),
    ("unknown critical extension", |it| it.set(99, true, sequence(&[]))),
    ("critical key identifier", |it| {
        it.set(14, true, value(4, &[b"a"]))
    }),
    ("other authority key", |it| {
        it.set(35, false, sequence(&[b"\x80\x01b"]))
    }),
    ("repeated extension", |it| {
        it.extensions.extend(vec![(98, false, sequence(&[])); 2])
    }),
    ("no alternative names", |it| it.remove(17)),
    ("other address", |it| {
        it.set(17, false, sequence(&[b"\x87\x04\x7f\0\0\x02"]))
    }),
    ("permits the domain", |it| {
        constrain(it, 0xa0, b"\x82\x09B.example")
    }),
    ("permits another domain", |it| {
        constrain(it, 0xa0, b"\x82\x09c.example")
    }),
    ("excludes the domain", |it| {
        constrain(it, 0xa1, b"\x82\x08.example")
    }),
    ("permits the network", |it| {
        constrain(it, 0xa0, b"\x87\x08\x7f\0\0\0\xff\0\0\0")
    }),
    ("excludes the network", |it| {
        constrain(it, 0xa1, b"\x87\x08\x7f\0\0\0\xff\0\0\0")
    }),
    ("constrains directory names", |it| {
        constrain(it, 0xa0, b"\xa4\x02\x30\0")
    }),
];

pub(super) const FILES: &[Variation<Files>] = &[
    ("CRLF", |it| {
        it.certificate = it.certificate.replace('\n', " \r\n")
    }),
    ("key and certificate in one file", |it| {
        it.key = format!("text\n{}{}", it.certificate, it.key);
        it.certificate = it.key.clone();
    }),
    ("wrong label of the key", |it| {
        it.key = it.key.replace("EC PRIVATE", "RSA PRIVATE")
    }),
    ("old label of the CA", |it| {
        it.ca = it.ca.replace("CERT", "X509 CERT")
    }),
    ("damaged block before the CA", |it| {
        it.ca
            .insert_str(0, "-----BEGIN CERTIFICATE-----\n*\n-----END CERTIFICATE-----\n")
    }),
    ("empty CA file", |it| it.ca.clear()),
    ("leaf as CA", |it| it.ca = it.certificate.clone()),
    ("no key", |it| it.key.clear()),
    ("missing revocation list", |it| {
        it.flag = "--client-crl-file=missing"
    }),
    ("allowed host name", |it| {
        it.flag = "--peer-cert-allowed-hostname=A.b.example"
    }),
    ("other allowed name", |it| {
        it.flag = "--peer-cert-allowed-cn=other"
    }),
    ("CBC suite", |it| {
        it.flag =
            "--cipher-suites=TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256,TLS_ECDHE_ECDSA_WITH_AES_256_CBC_SHA";
    }),
    ("byte order mark", |it| {
        it.ca.insert(0, '\u{feff}');
        it.allowed_difference = Some("etcd silently skips the CA behind the mark");
    }),
    ("key in the CA file", |it| {
        it.ca += &it.key;
        it.allowed_difference = Some("released versions of Quorate start with such a file");
    }),
];
