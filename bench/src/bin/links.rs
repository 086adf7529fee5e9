//! Compares the push latency to 1,000 direct subscribers of a service with that to 1,000 that
//! subscribe through cross-namespace links. Needs an empty server without authentication.
//!
//!     links HTTP_ADDRESS

use nacre_client::clock::now;
use nacre_client::{Client, Profile, ServiceName, instance};
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

const SUBSCRIBERS: usize = 1_000;
const INSTANCES: u16 = 10;
const CHANGES: usize = 31;
const RATIO_MAX: f64 = 3.0;
const TIMEOUT: Duration = Duration::from_secs(30);
/// Pause between changes, so that the server can process the previous acknowledgements.
const PAUSE: Duration = Duration::from_millis(100);

type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

fn send(http: SocketAddr, method: &str, target: &str, body: &str) -> Result<()> {
    let (mut stream, mut response) = (TcpStream::connect(http)?, String::new());
    let request = format!(
        "{method} /nacos/v3/admin/core/{target} HTTP/1.1\r\nHost: {http}\r\nConnection: close\r\n\
         Content-Type: application/json\r\nContent-Length: {}\r\n\r\n{body}",
        body.len()
    );
    stream.write_all(request.as_bytes())?;
    stream.read_to_string(&mut response)?;
    if response.starts_with("HTTP/1.1 200") { Ok(()) } else { Err(response.into()) }
}

fn create_links(http: SocketAddr, namespaces: &[String]) -> Result<()> {
    for id in namespaces {
        send(http, "POST", &format!("namespace?namespaceId={id}&namespaceName={id}"), "")?;
    }
    let patterns = r#""kind":"service","groupName":"*","pattern":"linked""#;
    let export = format!(r#"{{{patterns},"consumers":{namespaces:?}}}"#);
    send(http, "PUT", "sharing/export?name=e", &export)?;
    let link = format!(r#"{{{patterns},"sources":[{{"namespaceId":"public"}}]}}"#);
    namespaces.iter().try_for_each(|id| {
        send(http, "PUT", &format!("sharing/link?name=l&namespaceId={id}"), &link)
    })
}

/// Changes a service, and returns the milliseconds until the last subscriber has received it.
fn measure_push_ms(
    provider: &Client,
    subscribers: &[Client],
    name: &str,
    number: usize,
) -> Result<f64> {
    let marker = format!("{name}-{number:04}");
    let hosts: Vec<_> =
        (1..=INSTANCES).map(|port| instance("127.0.0.1", port, &[("v", &marker)])).collect();
    let start = now();
    provider.batch_register(&ServiceName::public(name), &hosts)?;
    std::thread::sleep(PAUSE);
    let mut last = start;
    for subscriber in subscribers {
        let push = subscriber.wait_push(TIMEOUT, "the change", |push| {
            String::from_utf8_lossy(&push.body).contains(&marker)
        })?;
        last = last.max(push.at);
    }
    Ok((last - start).as_secs_f64() * 1_000.0)
}

fn main() -> Result<()> {
    let http: SocketAddr = std::env::args().nth(1).ok_or("usage: links HTTP_ADDRESS")?.parse()?;
    let connect =
        || Client::connect(SocketAddr::new(http.ip(), http.port() + 1_000), Profile::default());
    let namespaces: Vec<_> = (0..SUBSCRIBERS).map(|at| format!("team-{at}")).collect();
    create_links(http, &namespaces)?;
    let mut subscribers = Vec::new();
    for namespace in namespaces {
        let client = connect()?;
        client.subscribe(&ServiceName::public("direct"), "")?;
        client.subscribe(&ServiceName { namespace, ..ServiceName::public("linked") }, "")?;
        subscribers.push(client);
    }
    let (provider, mut cases) = (connect()?, [("direct", Vec::new()), ("linked", Vec::new())]);
    for number in 0..=CHANGES {
        for (name, times) in &mut cases {
            // Discard the first change, which overlaps with the subscriptions' initial pushes.
            let ms = measure_push_ms(&provider, &subscribers, name, number)?;
            times.extend((number > 0).then_some(ms));
        }
    }
    let [direct, linked] = cases.map(|(name, mut times)| {
        times.sort_by(f64::total_cmp);
        let (min, median, max) = (times[0], times[CHANGES / 2], times[CHANGES - 1]);
        println!("{name}: median {median:.1} ms, from {min:.1} to {max:.1}");
        median
    });
    println!("ratio: {:.2}, budget {RATIO_MAX}", linked / direct);
    if linked / direct <= RATIO_MAX { Ok(()) } else { Err("over budget".into()) }
}
