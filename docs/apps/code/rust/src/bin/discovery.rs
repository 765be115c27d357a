//! Registers an instance of a service, or follows the instances that are alive.
//!
//! discovery register web-1 10.0.0.1:8080
//! discovery watch

use quorate_client::Client;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let client = Client::from_env().await?;
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    match &arguments[..] {
        [command, name, address] if command == "register" => {
            // The key stays until this variable is dropped. After a crash, its lease expires.
            let _registration = client.register(format!("services/web/{name}"), address).await?;
            println!("registered {name} = {address}");
            tokio::signal::ctrl_c().await?;
        }
        [command] if command == "watch" => {
            let mut updates = client.cache("services/web/").await?.updates();
            while let Some(change) = updates.next().await {
                println!("instances: {:?}", change.snapshot);
            }
        }
        _ => return Err("usage: discovery register NAME ADDRESS | discovery watch".into()),
    }
    Ok(())
}
