//! Registers an instance of a service, and prints the service's instances after each change.

use std::time::Duration;

use naming::naming_service_client::NamingServiceClient;
use naming::{HoldInstanceRequest, Instance, Service, SubscribeRequest};
use tokio::time::sleep;
use tonic::Status;
use tonic::transport::{Channel, Endpoint};

mod naming {
    tonic::include_proto!("nacre.naming.v1");
}

const RETRY_AFTER: Duration = Duration::from_secs(1);

/// Keeps the instance registered by reopening the stream whenever it ends.
async fn keep_registered(mut registry: NamingServiceClient<Channel>, request: HoldInstanceRequest) {
    loop {
        if let Err(status) = hold_until_error(&mut registry, &request).await {
            println!("not registered: {:?}", status.code());
        }
        sleep(RETRY_AFTER).await;
    }
}

async fn hold_until_error(
    registry: &mut NamingServiceClient<Channel>,
    request: &HoldInstanceRequest,
) -> Result<(), Status> {
    let mut responses = registry.hold_instance(request.clone()).await?.into_inner();
    while responses.message().await?.is_some() {
        println!("registered");
    }
    Ok(())
}

/// Prints the instances now and after each change. Resumes from the last revision on reconnect.
async fn keep_subscribed(mut registry: NamingServiceClient<Channel>, service: Service) {
    let service = Some(service);
    let mut request = SubscribeRequest { service, ..SubscribeRequest::default() };
    loop {
        if let Err(status) = subscribe_until_error(&mut registry, &mut request).await {
            println!("not subscribed: {:?}", status.code());
        }
        sleep(RETRY_AFTER).await;
    }
}

async fn subscribe_until_error(
    registry: &mut NamingServiceClient<Channel>,
    request: &mut SubscribeRequest,
) -> Result<(), Status> {
    let mut states = registry.subscribe(request.clone()).await?.into_inner();
    while let Some(state) = states.message().await? {
        request.after_revision = state.revision;
        print_instances(&state.instances);
    }
    Ok(())
}

fn print_instances(instances: &[Instance]) {
    let mut addresses: Vec<_> =
        instances.iter().map(|each| format!("{}:{}", each.ip, each.port)).collect();
    addresses.sort();
    println!("instances: {}", addresses.join(" "));
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [server, name, ip, port] = &arguments[..] else {
        return Err("usage: client SERVER SERVICE IP PORT".into());
    };
    let channel = Endpoint::try_from(format!("http://{server}"))?.connect_lazy();
    let registry = NamingServiceClient::new(channel);
    let service = Service { name: name.clone(), ..Service::default() };
    let instance = Instance { ip: ip.clone(), port: port.parse()?, ..Instance::default() };
    let held = HoldInstanceRequest { service: Some(service.clone()), instance: Some(instance) };
    tokio::join!(keep_registered(registry.clone(), held), keep_subscribed(registry, service));
    Ok(())
}
