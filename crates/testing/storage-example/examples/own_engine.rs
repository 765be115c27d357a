//! A member on the example engine. It takes etcd's flags, and runs until its standard input ends.

use std::sync::Arc;
use std::time::Duration;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let config = member::configure(std::env::args().skip(1))?;
    let mut member = member::Member::start_on(config, Arc::new(storage_example::open))?;
    member.wait_until_ready(Duration::from_secs(60))?;
    println!("ready; stop with Ctrl-D");
    std::io::copy(&mut std::io::stdin(), &mut std::io::sink())?;
    Ok(member.stop()?)
}
