//! Tests port mapping against a mock UPnP router on loopback.

use std::collections::BTreeMap;
use std::sync::Mutex;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

use super::*;

const DEVICE: &str = "<root><device><serviceList><service>\
    <serviceType>urn:schemas-upnp-org:service:WANIPConnection:1</serviceType>\
    <SCPDURL>/schema</SCPDURL><controlURL>/control/BOOT</controlURL>\
    </service></serviceList></device></root>";

#[derive(Default)]
struct State {
    /// Counts restarts. It is part of the control URL and of the public address.
    boot: u8,
    only_permanent: bool,
    /// The internal client of each public port.
    mappings: BTreeMap<u16, String>,
}

fn schema() -> String {
    let arguments = ["NewExternalPort", "NewInternalClient", "NewLeaseDuration"]
        .map(|name| format!("<argument><name>{name}</name><direction>in</direction></argument>"));
    let action = |name: &str, count: usize| {
        let arguments = arguments[..count].concat();
        format!("<action><name>{name}</name><argumentList>{arguments}</argumentList></action>")
    };
    let actions = action("AddPortMapping", 3) + &action("DeletePortMapping", 1);
    format!("<scpd><actionList>{actions}</actionList></scpd>")
}

impl State {
    fn respond(&mut self, request: &str) -> String {
        let control = format!("/control/{}", self.boot);
        match request.split(' ').nth(1).unwrap() {
            "/device" => DEVICE.replace("/control/BOOT", &control),
            "/schema" => schema(),
            path if path == control => {
                let body = self.act(request).unwrap_or_else(|code| {
                    let error =
                        format!("<errorCode>{code}</errorCode><errorDescription>no</errorDescription>");
                    format!("<Fault><detail><UPnPError>{error}</UPnPError></detail></Fault>")
                });
                format!("<Envelope><Body>{body}</Body></Envelope>")
            }
            _ => "not found".to_owned(),
        }
    }

    fn act(&mut self, request: &str) -> Result<String, u16> {
        let field = |name: &str| {
            let (_, rest) = request.split_once(&format!("<{name}>")).unwrap();
            rest.split('<').next().unwrap().to_owned()
        };
        if request.contains("#GetExternalIPAddress") {
            let address = format!(
                "<NewExternalIPAddress>100.0.0.{}</NewExternalIPAddress>",
                4 + self.boot
            );
            return Ok(format!(
                "<GetExternalIPAddressResponse>{address}</GetExternalIPAddressResponse>"
            ));
        }
        let port = field("NewExternalPort").parse().unwrap();
        if request.contains("#DeletePortMapping") {
            self.mappings.remove(&port);
            return Ok("<DeletePortMappingResponse/>".to_owned());
        }
        if self.only_permanent && field("NewLeaseDuration") != "0" {
            return Err(725);
        }
        let client = field("NewInternalClient");
        if *self.mappings.entry(port).or_insert_with(|| client.clone()) != client {
            return Err(718);
        }
        Ok("<AddPortMappingResponse/>".to_owned())
    }
}

async fn serve(mut stream: TcpStream, state: Arc<Mutex<State>>) -> std::io::Result<()> {
    let mut request = Vec::new();
    let end = |request: &[u8]| {
        if request.starts_with(b"GET") {
            "\r\n\r\n"
        } else {
            "</s:Envelope>"
        }
    };
    while !request.ends_with(end(&request).as_bytes()) {
        request.push(stream.read_u8().await?);
    }
    let body = state
        .lock()
        .unwrap()
        .respond(&String::from_utf8(request).unwrap());
    let response = format!("HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n{body}", body.len());
    stream.write_all(response.as_bytes()).await
}

/// Starts a router that rejects PCP and NAT-PMP, and a client.
async fn start_both(state: State) -> (Arc<Mutex<State>>, Router) {
    let state = Arc::new(Mutex::new(state));
    let http = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
    let location = format!(
        "HTTP/1.1 200 OK\r\nLOCATION: http://{}/device\r\n\r\n",
        http.local_addr().unwrap()
    );
    let shared = state.clone();
    tokio::spawn(async move {
        while let Ok((stream, _)) = http.accept().await {
            tokio::spawn(serve(stream, shared.clone()));
        }
    });
    let (socket, address) = bind().await;
    tokio::spawn(async move {
        let mut buffer = [0; MAX_MESSAGE];
        while let Ok((_, client)) = socket.recv_from(&mut buffer).await {
            let unsupported = [0, buffer[1] | 0x80, 0, 1, 0, 0, 0, 1];
            let is_search = buffer.starts_with(b"M-SEARCH");
            let response = if is_search {
                location.as_bytes()
            } else {
                &unsupported
            };
            socket.send_to(response, client).await.unwrap();
        }
    });
    (state, start(address, address, None))
}

fn ports(state: &Mutex<State>) -> Vec<u16> {
    state.lock().unwrap().mappings.keys().copied().collect()
}

#[tokio::test]
async fn a_mapping_survives_a_router_restart_and_other_interfaces_and_is_removed_at_the_end() {
    let (state, mut client) = start_both(State::default()).await;
    assert_eq!(next(&mut client).await, at("100.0.0.4:22010"));
    for boot in 1..=2 {
        *state.lock().unwrap() = State {
            boot,
            ..State::default()
        };
        if boot == 1 {
            add_interface(&client, 1);
        } else {
            client.listening.send_replace([LISTENING].into());
        }
        assert_eq!(
            next(&mut client).await,
            at(&format!("100.0.0.{}:22010", 4 + boot))
        );
        assert_eq!(
            state.lock().unwrap().mappings,
            [(22010, "127.0.0.1".to_owned())].into()
        );
    }
    timeout(GUARD, client.close()).await.unwrap();
    assert!(ports(&state).is_empty());
}

#[tokio::test]
async fn a_taken_port_and_a_router_with_only_permanent_leases_are_handled() {
    let (state, mut client) = start_both(State {
        only_permanent: true,
        mappings: [(22010, "192.168.1.11".to_owned())].into(),
        ..State::default()
    })
    .await;
    let port = next(&mut client).await.unwrap().port();
    assert_eq!(ports(&state), [22010, port]);
    state.lock().unwrap().boot = 1;
    add_interface(&client, 1);
    assert_eq!(next(&mut client).await, at(&format!("100.0.0.5:{port}")));
    timeout(GUARD, client.close()).await.unwrap();
    assert_eq!(ports(&state), [22010]);
}
