//! Follows the settings of an application, or changes one of them.
//!
//! configuration watch
//! configuration add workers 5

use quorate_client::Client;

#[derive(serde::Deserialize, Default)]
#[serde(default)]
struct Shop {
    color: String,
    workers: u32,
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let client = Client::from_env().await?;
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    match &arguments[..] {
        [command] if command == "watch" => {
            let mut updates = client.config::<Shop>("config/shop/").await?.updates();
            while let Some(settings) = updates.next().await {
                match settings {
                    Ok(shop) => println!("color {:?}, {} workers", shop.color, shop.workers),
                    Err(error) => eprintln!("keeping the old settings: {error}"),
                }
            }
        }
        // Changes a number without losing what others change at the same time.
        [command, name, amount] if command == "add" => loop {
            let key = format!("config/shop/{name}");
            let current = client.get(&key).await?;
            let number: i64 = current.as_ref().map_or(Ok(0), |kv| kv.text().parse())?;
            let sum = (number + amount.parse::<i64>()?).to_string();
            if client.compare_and_swap(&key, current.as_ref(), sum).await? {
                break;
            }
        },
        _ => return Err("usage: configuration watch | configuration add NAME NUMBER".into()),
    }
    Ok(())
}
