//! Runs the examples, which assert their own results.

macro_rules! run_main {
    ($($example:ident),*) => {$(
        mod $example {
            include!(concat!("../examples/", stringify!($example), ".rs"));

            #[test]
            fn succeeds() {
                main().unwrap();
            }
        }
    )*};
}

run_main!(
    key_history,
    lease_expiry,
    replicated_counter,
    storage_engine,
    watch_prefix,
    write_ahead_log
);

#[expect(dead_code, reason = "the functions `main` use fixed ports")]
mod embedded_member {
    include!("../examples/embedded_member.rs");

    mod service_discovery {
        include!("../examples/service_discovery.rs");

        #[test]
        fn succeeds() {
            let directory = tempfile::tempdir().unwrap();
            let ports = [
                test_support::process::reserve_port(),
                test_support::process::reserve_port(),
            ];
            let [client_url, peer_url] = ports.each_ref().map(|port| format!("http://{}", port.address()));
            let member = super::start(directory.path(), &client_url, &peer_url).unwrap();
            assert_eq!(super::write_greeting(&client_url).unwrap(), 2);
            run(&client_url).unwrap();
            member.stop().unwrap();
        }
    }
}
