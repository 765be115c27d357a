//! Generator of certificate chains, keys, PEM files and TLS flags.

mod encode;
mod tolerated;
mod variations;

use crate::start_diff::{Case, Identity};
use encode::{Template, pem, sequence};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use variations::{CERTIFICATES, FILES};

const POSITIONS: [&str; 3] = ["leaf", "intermediate", "root"];

/// The files and further flags of a member.
struct Files {
    certificate: String,
    key: String,
    ca: String,
    flag: &'static str,
    allowed_difference: Option<&'static str>,
}

/// Returns the case without variations, in which every step must succeed.
pub fn plain() -> Case {
    build(&[], None)
}

/// Returns each variation alone. Those of certificates are applied to each position in the chain.
pub fn single() -> Vec<Case> {
    let pairs =
        (0..POSITIONS.len()).flat_map(|position| (0..CERTIFICATES.len()).map(move |index| (position, index)));
    let chains = pairs.map(|pair| build(&[pair], None));
    chains
        .chain((0..FILES.len()).map(|index| build(&[], Some(index))))
        .collect()
}

/// Returns a case with several variations. Every third seed has only policies, which take effect only in combination.
pub fn random(seed: u64) -> Case {
    let mut random = StdRng::seed_from_u64(seed);
    let only_policies = seed.is_multiple_of(3);
    let fits = |index: &usize| !only_policies || CERTIFICATES[*index].0.contains("polic");
    let indexes: Vec<_> = (0..CERTIFICATES.len()).filter(fits).collect();
    let (count, positions) = if only_policies {
        (8, 2)
    } else {
        (3, POSITIONS.len())
    };
    let draw = |_| {
        (
            random.random_range(0..positions),
            *indexes.choose(&mut random).expect("a variation"),
        )
    };
    build(&(0..count).map(draw).collect::<Vec<_>>(), None)
}

/// Builds a case from positions with indexes into `CERTIFICATES`, and an index into `FILES`.
fn build(variations: &[(usize, usize)], file_variation: Option<usize>) -> Case {
    let mut chain = [0, 1, 2].map(|position| Template::new(POSITIONS[position], position as u8 + 1));
    chain[0].set(17, false, sequence(&[b"\x87\x04\x7f\0\0\x01\x82\x0ba.b.example"]));
    for ca in &mut chain[1..] {
        ca.set(19, true, sequence(&[b"\x01\x01\xff"]));
    }
    let mut names = Vec::new();
    for &(position, index) in variations {
        let (name, change) = CERTIFICATES[index];
        change(&mut chain[position]);
        names.push(format!("{}: {name}", POSITIONS[position]));
    }
    let corrected = tolerated::correct(chain.clone());
    let corrected = (corrected != chain).then(|| assemble(&corrected, names.clone(), file_variation).into());
    Case {
        corrected,
        ..assemble(&chain, names, file_variation)
    }
}

fn assemble(chain: &[Template; 3], mut names: Vec<String>, file_variation: Option<usize>) -> Case {
    let [leaf, intermediate, root] =
        [(0, 1), (1, 2), (2, 2)].map(|(own, issuer)| chain[own].signed_by(&chain[issuer]));
    let key = chain[0].key.private();
    let mut files = Files {
        certificate: pem("CERTIFICATE", &leaf) + &pem("CERTIFICATE", &intermediate),
        key: pem(&chain[0].key.label(), &key),
        ca: pem("CERTIFICATE", &root),
        flag: "",
        allowed_difference: None,
    };
    if let Some((name, change)) = file_variation.map(|index| FILES[index]) {
        change(&mut files);
        names.push(name.to_owned());
    }
    let words = |text: &str| text.split_whitespace().map(str::to_owned).collect();
    Case {
        name: names.join(", "),
        files: vec![
            ("own.pem", files.certificate.into()),
            ("own.key", files.key.into()),
            ("ca.pem", files.ca.into()),
        ],
        flags: words(&format!(
            "--listen-client-urls=http://{{plain}},https://{{client}} --listen-peer-urls=https://{{peer}} \
             --cert-file=own.pem --key-file=own.key --trusted-ca-file=ca.pem \
             --peer-cert-file=own.pem --peer-key-file=own.key --peer-trusted-ca-file=ca.pem {}",
            files.flag
        )),
        tool_flags: words("--cert=own.pem --key=own.key --cacert=ca.pem"),
        identity: Some(Identity::new(vec![leaf, intermediate], &key)),
        allowed_difference: files.allowed_difference,
        corrected: None,
    }
}
