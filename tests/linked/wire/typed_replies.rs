//! The responses that handlers encode themselves have exactly the fields of their schemas.

use nacre_messages::configs::{ArchivePreview, ConfigPage};
use nacre_messages::locks::LockPage;
use nacre_messages::services::ServicePage;
use nacre_messages::sharing::LinkedNames;
use nacre_messages::{Message, to_json};
use nacre_testkit::http::{get_json, send_ok};
use nacre_testkit::server::Server;
use nacre_testkit::wait::until;
use serde::de::DeserializeOwned;

fn read_exactly<T: Message + DeserializeOwned>(server: &Server, path: &str) -> T {
    let document = get_json(server, "/nacos/openapi.json");
    let content = &document["paths"][path]["get"]["responses"]["200"]["content"];
    let envelope = &content["application/json"]["schema"]["allOf"][1];
    assert_eq!(envelope["properties"]["data"], T::schema(), "{path}");

    let data = get_json(server, path)["data"].take();
    let message = T::deserialize(&data).expect(path);
    assert_eq!(to_json(&message), data, "{path}");
    message
}

#[test]
fn pages_match_their_messages() {
    let server = Server::start();
    send_ok(&server, "POST", "/nacos/v1/cs/configs?dataId=a&group=g&content=1");
    send_ok(&server, "POST", "/nacos/v1/ns/instance?serviceName=a&ip=127.0.0.1&port=80");

    let configs: ConfigPage = read_exactly(&server, "/v3/console/nacre/configs");
    assert_eq!(configs.page_items.len(), 1);
    until("the service is listed", || {
        read_exactly::<ServicePage>(&server, "/v3/console/nacre/services").page_items.len() == 1
    });

    // The rows of these pages are messages already.
    read_exactly::<LockPage>(&server, "/v3/console/nacre/locks");
    read_exactly::<LinkedNames>(&server, "/v3/console/cs/config/linked");
}

#[test]
fn failed_preview_of_an_import_matches_its_message() {
    let server = Server::start();
    let response = send_ok(&server, "POST", "/v3/console/nacre/preview/import").json();

    let message: ArchivePreview = serde_json::from_value(response["data"].clone()).unwrap();
    assert!(matches!(message, ArchivePreview::Failure(_)), "{response}");
    assert_eq!(to_json(&message), response["data"]);
}
