//! DNS for the services in the agent's settings, with the same naming scheme as the server's DNS.

use super::CLIENT_TIMEOUT;
use crate::context::Context;
use crate::report::Limit;
use crate::store::{self, Instance, Key};
use simple_dns::rdata::{OPT, RData, SRV};
use simple_dns::{CLASS, Name, OPCODE, Packet, PacketFlag, QTYPE, RCODE, ResourceRecord, TYPE};
use simple_dns::{SimpleDnsError, header_buffer};
use std::collections::BTreeSet;
use std::io;
use std::net::{IpAddr, Ipv6Addr};
use std::rc::Rc;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpStream, UdpSocket};
use tokio::time::timeout;

/// The TTL is short because it delays draining, and queries are cheap on loopback.
const TTL_SECONDS: u32 = 1;

const UDP_BYTES_MAX: u16 = 512;
const EDNS_BYTES_MAX: u16 = 1_232;
const LABEL_BYTES_MAX: usize = 63;

/// Upper bound on the number of records that fit into a DNS message.
const RECORDS_MAX: usize = 4_096;

pub async fn serve_udp(context: Rc<Context>, socket: UdpSocket) {
    let mut buffer = [0; EDNS_BYTES_MAX as usize];
    loop {
        if let Ok((length, client)) = socket.recv_from(&mut buffer).await
            && let Some(response) = respond(&context, &buffer[..length], false)
        {
            let _ = socket.send_to(&response, client).await;
        }
    }
}

pub async fn serve_tcp(context: Rc<Context>, mut stream: TcpStream) -> io::Result<()> {
    loop {
        let exchange = async {
            let mut query = vec![0; stream.read_u16().await?.into()];
            stream.read_exact(&mut query).await?;
            let response = respond(&context, &query, true).ok_or(io::ErrorKind::InvalidData)?;
            let length = (response.len() as u16).to_be_bytes();
            stream.write_all(&[&length[..], &response].concat()).await
        };
        timeout(CLIENT_TIMEOUT, exchange).await??;
    }
}

/// Returns `None` for a message that gets no response.
fn parse_query(message: &[u8]) -> Option<Packet<'_>> {
    if header_buffer::has_flags(message, PacketFlag::RESPONSE).ok()? {
        return None;
    }

    match Packet::parse(message) {
        // Like a query without a question, it gets FORMERR (RFC 9619).
        Err(SimpleDnsError::TooManyQuestions) => {
            header_buffer::id(message).ok().map(Packet::new_query)
        }
        parsed => parsed.ok(),
    }
}

fn respond(context: &Context, message: &[u8], is_tcp: bool) -> Option<Vec<u8>> {
    let query = parse_query(message)?;
    let mut response = Packet::new_reply(query.id());
    *response.opcode_mut() = query.opcode();
    if query.has_flags(PacketFlag::RECURSION_DESIRED) {
        response.set_flags(PacketFlag::RECURSION_DESIRED);
    }
    let opt = OPT { opt_codes: Vec::new(), udp_packet_size: EDNS_BYTES_MAX, version: 0, flags: 0 };
    *response.opt_mut() = query.opt().and(Some(opt));
    let result = match &query.questions[..] {
        _ if query.opcode() != OPCODE::StandardQuery => Err(RCODE::NotImplemented),
        [question] => {
            response.questions.push(question.clone());
            add_records(context, &question.qname, question.qtype, &mut response)
        }
        _ => Err(RCODE::FormatError),
    };
    *response.rcode_mut() = result.err().unwrap_or(RCODE::NoError);
    if matches!(response.rcode(), RCODE::NoError | RCODE::NameError) {
        response.set_flags(PacketFlag::AUTHORITATIVE_ANSWER);
    }
    let offered = query.opt().map_or(0, |opt| opt.udp_packet_size);
    let bytes_max = if is_tcp { u16::MAX } else { offered.clamp(UDP_BYTES_MAX, EDNS_BYTES_MAX) };
    loop {
        let bytes = response.build_bytes_vec_compressed().ok()?;
        if bytes.len() <= bytes_max.into() || response.answers.is_empty() {
            return Some(bytes);
        }
        if !response.additional_records.is_empty() {
            response.additional_records.clear();
            continue;
        }
        if !response.has_flags(PacketFlag::TRUNCATION) {
            context.report.count_limit(Limit::DnsResponseBytes);
            response.set_flags(PacketFlag::TRUNCATION);
        }
        response.answers.truncate(response.answers.len() * usize::from(bytes_max) / bytes.len());
    }
}

fn add_records<'a>(
    context: &Context,
    name: &Name<'a>,
    qtype: QTYPE,
    response: &mut Packet<'a>,
) -> Result<(), RCODE> {
    let zone = &context.settings.local.dns_zone;
    let text = name.to_string().to_ascii_lowercase();
    let prefix =
        text.strip_suffix(zone).and_then(|it| it.strip_suffix('.')).ok_or(RCODE::Refused)?;
    let labels: Vec<_> = prefix.split('.').collect();
    let (labels, is_srv_only) = match &labels[..] {
        [first, "_tcp" | "_udp", rest @ ..] if first.starts_with('_') => (rest, true),
        labels => (labels, false),
    };
    if let Some(ip) = parse_address(labels) {
        response.answers.extend(Some(address_record(name, ip)).filter(|it| it.match_qtype(qtype)));
        return Ok(());
    }
    let key = find_service(context, labels)?;
    let instances = store::slot_value(&context.store.services[key]).ok_or(RCODE::ServerFailure)?;
    let instances = weighted_shuffle(store::routable_instances(&instances));
    if instances.is_empty() {
        return Err(RCODE::NameError);
    }
    let mut seen = BTreeSet::new();
    for instance in instances.into_iter().take(RECORDS_MAX) {
        let ip = instance.ip.trim_matches(['[', ']']).parse::<IpAddr>().ok();
        let new_ip = ip.filter(|ip| seen.insert(*ip));
        if qtype == QTYPE::TYPE(TYPE::SRV) {
            let target = ip.map_or(instance.ip.clone(), |ip| srv_target_name(ip, zone));
            let Ok(target) = Name::new(&target).map(Name::into_owned) else { continue };
            response.additional_records.extend(new_ip.map(|ip| address_record(&target, ip)));
            let weight = (instance.weight * 100.0).clamp(1.0, 65_535.0) as u16;
            let data = RData::SRV(SRV { priority: 0, weight, port: instance.port, target });
            response.answers.push(ResourceRecord::new(name.clone(), CLASS::IN, TTL_SECONDS, data));
        } else if !is_srv_only {
            let record = new_ip.map(|ip| address_record(name, ip));
            response.answers.extend(record.filter(|it| it.match_qtype(qtype)));
        }
    }
    Ok(())
}

/// Finds the configured service for `service`, `service.group` or `service.group.namespace`.
fn find_service<'a>(context: &'a Context, labels: &[&str]) -> Result<&'a Key, RCODE> {
    let (service, group, namespace) = match *labels {
        [service] => (service, "default-group", "public"),
        [service, group] => (service, group, "public"),
        [service, group, namespace] => (service, group, namespace),
        _ => return Err(RCODE::Refused),
    };
    fn to_dns_label(name: &str) -> impl Iterator<Item = u8> {
        let convert =
            |it: u8| if it.is_ascii_alphanumeric() { it.to_ascii_lowercase() } else { b'-' };
        name.bytes().take(LABEL_BYTES_MAX).map(convert)
    }
    let mut candidates = context.settings.local.services.iter().filter(|key| {
        to_dns_label(&key.name).eq(to_dns_label(service))
            && to_dns_label(&key.group).eq(to_dns_label(group))
            && context.settings.connection.namespace.eq_ignore_ascii_case(namespace)
    });
    match (candidates.next(), candidates.next()) {
        (Some(key), None) => Ok(key),
        (Some(_), Some(_)) => Err(RCODE::ServerFailure),
        // The service is not configured here but may exist, so do not respond with NXDOMAIN.
        (None, _) => Err(RCODE::Refused),
    }
}

/// Shuffles instances so that each one's probability of being first is proportional to its weight.
fn weighted_shuffle(instances: Vec<&Instance>) -> Vec<&Instance> {
    let rank = |instance: &Instance| -rand::random::<f64>().ln() / instance.weight;
    let mut ranked: Vec<_> = instances.into_iter().map(|it| (rank(it), it)).collect();
    ranked.sort_by(|a, b| a.0.total_cmp(&b.0));
    ranked.into_iter().map(|(_, instance)| instance).collect()
}

fn address_record<'a>(name: &Name<'a>, ip: IpAddr) -> ResourceRecord<'a> {
    let data = match ip {
        IpAddr::V4(ip) => RData::A(ip.into()),
        IpAddr::V6(ip) => RData::AAAA(ip.into()),
    };
    ResourceRecord::new(name.clone(), CLASS::IN, TTL_SECONDS, data)
}

/// Encodes an IP as an SRV target name: four decimal labels, or four of eight hex digits.
fn srv_target_name(ip: IpAddr, zone: &str) -> String {
    match ip {
        IpAddr::V4(ip) => format!("{ip}.{zone}"),
        IpAddr::V6(ip) => {
            let [a, b, c, d] = [96, 64, 32, 0].map(|shift| (ip.to_bits() >> shift) as u32);
            format!("{a:08x}.{b:08x}.{c:08x}.{d:08x}.{zone}")
        }
    }
}

fn parse_address(labels: &[&str]) -> Option<IpAddr> {
    match labels {
        [_, _, _, _] if labels.iter().all(|label| label.len() == 8) => {
            u128::from_str_radix(&labels.concat(), 16).ok().map(|bits| Ipv6Addr::from(bits).into())
        }
        [_, _, _, _] => labels.join(".").parse().ok(),
        _ => None,
    }
}
