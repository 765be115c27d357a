//! The client and the printer of all commands.

use crate::exit::{Failure, Result};
use crate::global_flags::{Global, show_flags};
use crate::go;
use crate::print::{Format, Printer, Report, Summary};
use rpc_client::pb::etcdserverpb::{Member, MemberListRequest, ResponseHeader};
use rpc_client::{Client, ConnectionFailure, Options, Tls};
use std::fmt::Display;
use std::io::IsTerminal;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;
use tokio::time::Instant;

/// Pause between attempts to connect.
const RETRY_PAUSE: Duration = Duration::from_millis(50);
/// Time after which a command that goes on waiting for a server says so, and tries less often.
const NOTICE_DELAY: Duration = Duration::from_secs(5);
const LATE_RETRY_PAUSE: Duration = Duration::from_millis(500);
/// Default timeout for each call of a command that moves many keys.
const BULK_TIMEOUT: Duration = Duration::from_secs(30);
/// Largest page of keys that such a command accepts by default. It asks again for fewer keys.
const BULK_RESPONSE_BYTES: usize = 64 << 20;

/// The parsed global flags.
pub(crate) struct Context {
    pub(crate) printer: Printer,
    /// `--command-timeout`.
    pub(crate) timeout: Duration,
    /// Whether `--command-timeout` was given.
    pub(crate) timeout_given: bool,
    pub(crate) endpoints: Vec<String>,
    /// The beginning of a command for the same cluster.
    pub(crate) program: String,
    /// Whether the endpoints are other than the default.
    endpoints_given: bool,
    options: Options,
    last_client: Mutex<Option<Client>>,
}

/// The calls that a connection is for.
#[derive(Clone, Copy)]
pub(crate) enum Purpose {
    Any,
    /// At first only the status, the members and the overview.
    Status,
    /// Pages of keys, and large transactions.
    Bulk,
    /// Calls without a timeout, for which the server has this long to start.
    Patient(Duration),
}

impl Context {
    /// `formats` are those that the command has.
    pub(crate) async fn new(global: &Global, formats: &[Format]) -> Result<Context> {
        if global.debug {
            show_flags(global);
        }
        for (flag, value) in [
            ("cert", &global.cert),
            ("key", &global.key),
            ("cacert", &global.cacert),
        ] {
            if value.is_empty() && global.is_given(flag) {
                let message = format!("empty string is passed to --{flag} option");
                return Err(Failure::settings(message));
            }
        }
        let printer = Printer {
            hex: global.hex,
            width: crate::output::columns().map(|columns| columns.min(WIDTH_MAX)),
            ..Printer::new(Format::parse(&global.write_out, formats)?)
        };
        let mut endpoints = discovered(global).await?;
        if endpoints.is_empty() {
            let given = global.endpoints.iter();
            endpoints = given.map(|endpoint| endpoint.trim().to_owned()).collect();
            // A list that a script has joined often ends with a comma.
            if endpoints.iter().any(|endpoint| !endpoint.is_empty()) {
                endpoints.retain(|endpoint| !endpoint.is_empty());
            }
        }
        Ok(Context {
            printer,
            timeout: global.command_timeout,
            timeout_given: global.is_given("command-timeout"),
            endpoints_given: global.is_given("endpoints") || !global.discovery_srv.is_empty(),
            program: crate::shell::program(global),
            options: options(global, &printer)?,
            last_client: Mutex::default(),
            endpoints,
        })
    }

    /// Connects to one of the endpoints. Each call has the command's timeout.
    pub(crate) async fn client(&self) -> Result<Client> {
        self.client_of_any(Purpose::Any).await
    }

    /// Like [`Context::client`], with a login that needs no quorum. See [`Client::connect_for_status`].
    pub(crate) async fn status_client(&self) -> Result<Client> {
        self.client_of_any(Purpose::Status).await
    }

    /// Like [`Context::client`], with default limits that suit a command that moves many keys.
    pub(crate) async fn bulk_client(&self) -> Result<Client> {
        let timeout = if self.timeout_given {
            self.timeout
        } else {
            BULK_TIMEOUT
        };
        Ok(self
            .client_of_any(Purpose::Bulk)
            .await?
            .with_timeout(Some(timeout)))
    }

    /// Like [`Context::client_without_timeout`], for one of the endpoints.
    pub(crate) async fn client_of(&self, endpoint: &str) -> Result<Client> {
        let purpose = Purpose::Patient(self.patience());
        self.client_among(vec![endpoint.to_owned()], purpose).await
    }

    async fn client_of_any(&self, purpose: Purpose) -> Result<Client> {
        self.client_among(self.valid_endpoints(), purpose).await
    }

    async fn client_among(&self, endpoints: Vec<String>, purpose: Purpose) -> Result<Client> {
        let connected = self.connect(endpoints, purpose).await;
        connected.map_err(|error| {
            if !matches!(error, rpc_client::Error::Unreachable(_)) {
                return connect_failure(error);
            }
            let advice = crate::advice::of_unreachable(&error, self.endpoints_given);
            let failure = Failure::from(error).with_line(Some(advice));
            // With credentials, etcdctl connects before the request, and has another exit code for that.
            match self.options.credentials {
                Some(_) => failure.into_connection(),
                None => failure,
            }
        })
    }

    /// Returns the endpoints that are valid addresses, or all if there is none.
    fn valid_endpoints(&self) -> Vec<String> {
        let error = |endpoint: &String| rpc_client::Endpoint::parse(endpoint).err();
        let mut endpoints = self.endpoints.clone();
        if endpoints.iter().any(|endpoint| error(endpoint).is_none()) {
            endpoints.retain(|endpoint| {
                error(endpoint)
                    .inspect(|error| print_error!("Warning: {error}"))
                    .is_none()
            });
        }
        endpoints
    }

    /// Returns the client that was connected last.
    pub(crate) fn last_client(&self) -> Option<Client> {
        self.last_client
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone()
    }

    /// Makes a client the one whose write an error describes.
    pub(crate) fn set_last_client(&self, client: &Client) {
        *self.last_client.lock().unwrap_or_else(PoisonError::into_inner) = Some(client.clone());
    }

    /// Connects to one endpoint. The inner error concerns only this endpoint, and is for a report about all of them.
    pub(crate) async fn client_at(
        &self,
        endpoint: &str,
        purpose: Purpose,
    ) -> Result<Result<Client, rpc_client::Error>> {
        match self.connect(vec![endpoint.to_owned()], purpose).await {
            Err(error) if !error.is_transient() && !error.is(model::Rejection::NotSupportedForLearner) => {
                Err(connect_failure(error))
            }
            connected => Ok(connected),
        }
    }

    /// Connects for a command that etcdctl does not limit. Calls have no timeout.
    pub(crate) async fn client_without_timeout(&self) -> Result<Client> {
        self.client_within(self.patience()).await
    }

    /// Like [`Context::client_without_timeout`], for a command that has a time limit of its own.
    pub(crate) async fn client_within(&self, patience: Duration) -> Result<Client> {
        self.client_of_any(Purpose::Patient(patience)).await
    }

    /// Returns how long a command without a timeout waits for the server.
    fn patience(&self) -> Duration {
        match self.timeout_given {
            true => self.timeout,
            false => Duration::MAX,
        }
    }

    /// Returns the metrics of an endpoint.
    pub(crate) async fn metrics(&self, endpoint: &str) -> std::io::Result<String> {
        tokio::time::timeout(self.timeout, rpc_client::metrics(endpoint, &self.options)).await?
    }

    async fn connect(&self, endpoints: Vec<String>, purpose: Purpose) -> rpc_client::Result<Client> {
        let options = Options {
            endpoints,
            ..self.options.clone()
        };
        let client = self.await_member(&options, purpose).await?;
        let has_timeout = !matches!(purpose, Purpose::Patient(_));
        let client = client.with_timeout(has_timeout.then_some(self.timeout));
        self.set_last_client(&client);
        Ok(client)
    }

    /// Waits for an endpoint to listen, as long as etcdctl does. Start scripts run their first command right after the server.
    async fn await_member(&self, options: &Options, purpose: Purpose) -> rpc_client::Result<Client> {
        let patience = match purpose {
            _ if options.credentials.is_some() => options.dial_timeout,
            Purpose::Patient(patience) => patience,
            _ => self.timeout,
        };
        let (began, mut is_late) = (Instant::now(), false);
        loop {
            let connected = match purpose {
                Purpose::Any | Purpose::Patient(_) => Client::connect(options.clone()).await,
                Purpose::Bulk => Client::connect(bulk_options(options.clone())).await,
                Purpose::Status => Client::connect_for_status(options.clone()).await,
            };
            match connected {
                Err(error) if may_be_starting(&error) && began.elapsed() < patience => {
                    if !is_late && began.elapsed() >= NOTICE_DELAY {
                        is_late = true;
                        let advice = crate::advice::of_unreachable(&error, self.endpoints_given);
                        print_error!("Still waiting for the server: {error}\n{advice}");
                    }
                    tokio::time::sleep(if is_late { LATE_RETRY_PAUSE } else { RETRY_PAUSE }).await;
                }
                connected => return connected,
            }
        }
    }

    /// Connects to another cluster with changed options. Calls have no timeout.
    pub(crate) async fn client_with(&self, change: impl FnOnce(&mut Options)) -> Result<Client> {
        let mut options = self.options.clone();
        change(&mut options);
        let client = self
            .await_member(&options, Purpose::Patient(self.patience()))
            .await;
        Ok(client.map_err(connect_failure)?.with_timeout(None))
    }

    /// Returns the endpoints of the flag, or with `--cluster` those of all members.
    pub(crate) async fn endpoints(&self, cluster: bool) -> Result<Vec<String>> {
        if !cluster {
            return Ok(self.endpoints.clone());
        }
        let client = self.status_client().await?;
        let list = |linearizable| client.member_list(MemberListRequest { linearizable });
        let members = match list(true).await {
            Err(error) if error.is_transient() => list(false).await.map_err(|_| error).inspect(|_| {
                print_error!("Warning: no quorum confirms the list of members, so it may be outdated.");
            }),
            members => members,
        };
        let members = members.map_err(|error| {
            Failure::error(format!(
                "failed to fetch endpoints from etcd cluster member list: {error}"
            ))
            .because(error)
        })?;
        for warning in members.members.iter().filter_map(crate::advertised::unstarted) {
            print_error!("Warning: {warning}");
        }
        let urls = members.members.iter().map(|member| self.client_urls(member));
        let urls = futures::future::join_all(urls).await.concat();
        crate::advertised::warn_if_unresolvable(&urls).await;
        Ok(urls)
    }

    /// Returns the URLs at which this machine can expect a member to respond.
    pub(crate) async fn client_urls(&self, member: &Member) -> Vec<String> {
        crate::advertised::urls(&self.options, member).await
    }

    /// Returns the options for further connections.
    pub(crate) fn options(&self) -> Options {
        self.options.clone()
    }

    /// Returns the name that `--user` gives.
    pub(crate) fn user(&self) -> Option<&str> {
        self.options.credentials.as_ref().map(|(name, _)| &**name)
    }

    /// Prints a response.
    pub(crate) fn print(&self, report: Report) -> Result {
        Ok(self.printer.print(&report)?)
    }

    /// Prints any other result.
    pub(crate) fn summarize(&self, summary: Summary) -> Result {
        Ok(self.printer.summarize(&summary)?)
    }

    /// See [`Printer::say`].
    pub(crate) fn say(&self, line: impl Display) -> Result {
        Ok(self.printer.say(line)?)
    }
}

/// Returns the endpoints in the SRV records of the domain, if there is one.
async fn discovered(global: &Global) -> Result<Vec<String>> {
    if global.discovery_srv.is_empty() {
        return Ok(Vec::new());
    }
    let resolver = rpc_client::discovery::Resolver::from_system_config().map_err(Failure::error)?;
    let found = resolver
        .client_endpoints(&global.discovery_srv, &global.discovery_srv_name)
        .await
        .map_err(Failure::error)?;
    let mut endpoints = Vec::new();
    for record in found {
        let url = record.url();
        if record.scheme == "https" || global.insecure_discovery {
            endpoints.push(url);
        } else {
            print_error!(
                "ignoring discovered insecure endpoint {}",
                go::quote(url.as_bytes())
            );
        }
    }
    Ok(endpoints)
}

/// Returns whether no endpoint has accepted a connection, for a reason that waiting can cure.
fn may_be_starting(error: &rpc_client::Error) -> bool {
    use ConnectionFailure::{CertificateRejected, CertificateRequired, ServerLacksTls, UntrustedServer};
    let is_misconfigured = matches!(
        error.connection_failure(),
        Some(ServerLacksTls | CertificateRequired | CertificateRejected | UntrustedServer)
    );
    matches!(error, rpc_client::Error::Unreachable(_)) && !is_misconfigured
}

fn bulk_options(mut options: Options) -> Options {
    let defaults = Options::default();
    if options.request_bytes_max == defaults.request_bytes_max {
        // The server's limit decides.
        options.request_bytes_max = i32::MAX as usize;
    }
    if options.response_bytes_max == defaults.response_bytes_max {
        options.response_bytes_max = BULK_RESPONSE_BYTES;
    }
    options
}

fn connect_failure(error: rpc_client::Error) -> Failure {
    match error {
        rpc_client::Error::Endpoint { .. } | rpc_client::Error::Certificate { .. } => {
            Failure::settings(error)
        }
        _ => Failure::of_connection(error),
    }
}

fn options(global: &Global, printer: &Printer) -> Result<Options> {
    let or_default = |bytes: usize, default: usize| if bytes == 0 { default } else { bytes };
    let defaults = Options::default();
    Ok(Options {
        endpoints: Vec::new(),
        dial_timeout: global.dial_timeout,
        connect_first: true,
        // Timeout for connecting. Each command sets its own.
        timeout: (!global.dial_timeout.is_zero()).then_some(global.dial_timeout),
        keep_alive: Some((global.keepalive_time, global.keepalive_timeout)),
        request_bytes_max: or_default(global.max_request_bytes, defaults.request_bytes_max),
        response_bytes_max: or_default(global.max_recv_bytes, defaults.response_bytes_max),
        credentials: credentials(
            printer,
            &global.user,
            &global.password,
            &global.auth_jwt_token,
            "Password: ",
        )?,
        token: (!global.auth_jwt_token.is_empty()).then(|| global.auth_jwt_token.clone()),
        tls: tls(global)?,
        ..defaults
    })
}

/// Returns the user and the password. Asks for the password if the flags do not have it.
pub(crate) fn credentials(
    printer: &Printer,
    user: &str,
    password: &str,
    token: &str,
    prompt: &str,
) -> Result<Option<(String, String)>> {
    if user.is_empty() || !token.is_empty() {
        return Ok(None);
    }
    if !password.is_empty() {
        return Ok(Some((user.to_owned(), password.to_owned())));
    }
    Ok(Some(match user.split_once(':') {
        Some((user, password)) => (user.to_owned(), password.to_owned()),
        None => (user.to_owned(), ask_password(printer, prompt)?),
    }))
}

fn tls(global: &Global) -> Result<Option<Tls>> {
    let identity = identity(&global.cert, &global.key)?;
    let unverified = global.insecure_skip_tls_verify
        && global
            .endpoints
            .iter()
            .any(|endpoint| endpoint.starts_with("https://"));
    let needs_tls =
        identity.is_some() || !global.cacert.is_empty() || !global.insecure_transport || unverified;
    Ok(needs_tls.then(|| Tls {
        trusted_ca: (!global.cacert.is_empty()).then(|| global.cacert.clone().into()),
        identity,
        server_name: None,
        insecure_skip_verify: global.insecure_skip_tls_verify,
    }))
}

/// Returns the paths of certificate and key. One without the other is an error.
pub(crate) fn identity(cert: &str, key: &str) -> Result<Option<(std::path::PathBuf, std::path::PathBuf)>> {
    match (cert, key) {
        ("", "") => Ok(None),
        (cert, key) if !cert.is_empty() && !key.is_empty() => Ok(Some((cert.into(), key.into()))),
        _ => Err(Failure::settings(format!(
            "KeyFile and CertFile must both be present[key: {key}, cert: {cert}]"
        ))),
    }
}

/// Reads a line from standard input. If that is a terminal, it does not show what is typed.
pub(crate) fn ask_password(printer: &Printer, prompt: &str) -> Result<String> {
    use rustix::termios::{LocalModes, OptionalActions, tcgetattr, tcsetattr};
    printer.write_text(prompt)?;
    let stdin = std::io::stdin();
    let shown = if stdin.is_terminal() {
        tcgetattr(&stdin).ok()
    } else {
        None
    };
    if let Some(shown) = &shown {
        let mut hidden = shown.clone();
        hidden.local_modes.remove(LocalModes::ECHO);
        tcsetattr(&stdin, OptionalActions::Flush, &hidden).map_err(Failure::io)?;
    }
    let mut line = String::new();
    let read = stdin.read_line(&mut line);
    if let Some(shown) = &shown {
        tcsetattr(&stdin, OptionalActions::Flush, shown).map_err(Failure::io)?;
        printer.say("")?;
    }
    read.map_err(Failure::io)?;
    Ok(line.trim_end_matches(['\n', '\r']).to_owned())
}

/// Largest width of a table. Wider ones are hard to read, and do not fit into tickets and chats.
const WIDTH_MAX: usize = 120;

/// Returns the revision in a header.
pub(crate) fn revision(header: &Option<ResponseHeader>) -> i64 {
    header.map_or(0, |header| header.revision)
}
