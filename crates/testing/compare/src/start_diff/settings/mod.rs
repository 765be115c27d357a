//! Generator of configuration files, flags, variables and URLs, and the comparison of their effects.

mod run;
mod variations;
mod view;

use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use variations::{ARGUMENTS, FILE_FORMS, URLS, VALUES, VARIABLES, YAML};

pub use run::{compare, observe_upgrade};

/// The settings of every input. `{client}`, `{peer}` and `{other}` stand for free ports.
const COMMON: &str = "name=m|data-dir=data|unsafe-no-fsync=true|heartbeat-interval=10|election-timeout=100|\
                      enable-grpc-gateway=true|listen-client-urls=http://127.0.0.1:{client}|\
                      advertise-client-urls=http://127.0.0.1:{client}|listen-peer-urls=http://127.0.0.1:{peer}|\
                      initial-advertise-peer-urls=http://127.0.0.1:{peer}";

/// The result that an input must have.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Expect {
    /// Both start, and clients see the same.
    Works,
    /// Like `Works` for these minor versions of etcd. The others refuse or ignore the input, and Quorate still starts.
    WorksIn(&'static [u32]),
    /// Neither starts.
    Invalid,
    /// Either `Works` or `Invalid`.
    Same,
    /// An allowed difference, with its reason: only Quorate starts.
    Lenient(&'static str),
    /// An allowed difference, with its reason: these minor versions of etcd start, and Quorate refuses.
    Refused(&'static [u32], &'static str),
}

/// The way in which settings reach the member.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Medium {
    Flags,
    Variables,
    File,
}

/// One way to start a member.
#[derive(Clone, Debug)]
pub struct Input {
    /// Description for reports.
    pub name: String,
    /// The result that it must have.
    pub expect: Expect,
    medium: Medium,
    /// Names and values.
    settings: Vec<(&'static str, &'static str)>,
    /// Further arguments, variables and lines of the file.
    arguments: Vec<&'static str>,
    variables: Vec<(&'static str, &'static str)>,
    yaml: String,
    /// Turns the text of the file into its bytes.
    form: fn(&str) -> Vec<u8>,
}

fn pairs(text: &'static str) -> impl Iterator<Item = (&'static str, &'static str)> {
    text.split('|')
        .map(|pair| pair.split_once('=').expect("NAME=VALUE"))
}

impl Input {
    fn new(medium: Medium, expect: Expect) -> Input {
        Input {
            name: format!("{medium:?}"),
            expect,
            medium,
            settings: pairs(COMMON).collect(),
            arguments: Vec::new(),
            variables: Vec::new(),
            yaml: String::new(),
            form: |text| text.into(),
        }
    }

    fn named(mut self, text: &str) -> Input {
        self.name += &format!(" {text:?}");
        self
    }

    /// Replaces settings. The value `-` removes one.
    fn with_settings(mut self, text: &'static str) -> Input {
        for (name, value) in pairs(text) {
            self.settings.retain(|(earlier, _)| *earlier != name);
            self.settings.extend((value != "-").then_some((name, value)));
        }
        self.named(text)
    }

    fn with_arguments(mut self, text: &'static str) -> Input {
        self.arguments.extend(text.split(' '));
        self.named(text)
    }

    fn with_variables(mut self, text: &'static str) -> Input {
        self.variables.extend(pairs(text));
        self.named(text)
    }

    fn with_yaml(mut self, text: &'static str) -> Input {
        let is_replaced = |name: &str| text.lines().any(|line| line.starts_with(&format!("{name}:")));
        self.settings.retain(|(name, _)| !is_replaced(name));
        self.yaml += &format!("{text}\n");
        self.named(text)
    }

    fn with_form(self, (name, form): variations::Form) -> Input {
        Input { form, ..self }.named(name)
    }
}

/// Returns each variation alone. Unless `in_every_medium` is set, one that fits several media takes them in turn.
pub fn single(in_every_medium: bool) -> Vec<Input> {
    use Medium::{File, Flags, Variables};
    let mut inputs = Vec::new();
    for (table, media) in [
        (VALUES, &[Flags, Variables][..]),
        (URLS, &[Flags, Variables, File]),
    ] {
        for (row, &(text, expect)) in table.iter().enumerate() {
            let chosen = (0..media.len()).filter(|index| in_every_medium || *index == row % media.len());
            inputs.extend(chosen.map(|index| Input::new(media[index], expect).with_settings(text)));
        }
    }
    inputs.extend((ARGUMENTS.iter()).map(|&(text, expect)| Input::new(Flags, expect).with_arguments(text)));
    inputs.extend((VARIABLES.iter()).map(|&(text, expect)| Input::new(Flags, expect).with_variables(text)));
    inputs.extend((YAML.iter()).map(|&(text, expect)| Input::new(File, expect).with_yaml(text)));
    inputs.extend((FILE_FORMS.iter()).map(|&(form, expect)| Input::new(File, expect).with_form(form)));
    let file = || Input::new(File, Expect::Works);
    inputs.push(
        file()
            .with_arguments("--max-txn-ops=7")
            .with_variables("ETCD_NAME=other"),
    );
    inputs.push(file().with_settings("advertise-client-urls=-"));
    inputs.push(Input::new(Flags, Expect::Invalid).with_settings("advertise-client-urls=-"));
    inputs
}

/// Returns an input with several variations that each work alone.
pub fn random(seed: u64) -> Input {
    fn draw<T: Copy>(table: &[(T, Expect)], random: &mut StdRng) -> T {
        let working: Vec<_> = table
            .iter()
            .filter(|(_, expect)| *expect == Expect::Works)
            .collect();
        working.choose(random).expect("a variation").0
    }
    let random = &mut StdRng::seed_from_u64(seed);
    let medium = [Medium::Flags, Medium::Variables, Medium::File][random.random_range(0..3)];
    let mut input = Input::new(medium, Expect::Same).with_settings(draw(URLS, random));
    for _ in 0..4 {
        input = match medium {
            Medium::File => input.with_yaml(draw(YAML, random)),
            _ => input.with_settings(draw(VALUES, random)),
        };
    }
    match medium {
        Medium::Flags => input.with_arguments(draw(ARGUMENTS, random)),
        Medium::Variables => input,
        Medium::File => input.with_form(draw(FILE_FORMS, random)),
    }
}
