//! Generated records that resemble those of applications: orders with two UUIDs, and log lines with a trace id.

use super::log::{Log, Produced};
use super::random::Random;

const START_MS: i64 = 1_797_000_000_000;

pub(crate) fn uuid(random: &mut Random) -> String {
    let hex = format!("{:016x}{:016x}", random.bits(), random.bits());
    format!("{}-{}-4{}-a{}-{}", &hex[..8], &hex[8..12], &hex[13..16], &hex[17..20], &hex[20..])
}

/// About 430 bytes.
pub(crate) fn order(random: &mut Random, number: usize) -> Produced {
    let customer = format!("cust-{}", random.below(50_000));
    let price = |random: &mut Random| format!("{}.{:02}", random.below(300), random.below(100));
    let item = |random: &mut Random| {
        format!(
            r#"{{"sku":"SKU-{}","quantity":{},"price":{}}}"#,
            random.below(5000),
            1 + random.below(4),
            price(random)
        )
    };
    let items: Vec<String> = (0..1 + random.below(3)).map(|_| item(random)).collect();
    let note = ["leave at the door", "gift wrap please", "call before delivery", "card declined, second attempt", ""];
    let value = format!(
        r#"{{"order_id":"{}","number":{},"created":"2026-12-11T{:02}:{:02}:{:02}Z","customer":{{"id":"{customer}","name":"{} {}"}},"region":"{}","status":"{}","amount":{},"items":[{}],"payment":{{"id":"{}","method":"{}"}},"note":"{}"}}"#,
        uuid(random),
        1_000_000 + number,
        number / 360_000 % 24,
        number / 6000 % 60,
        number / 100 % 60,
        random.pick(&["Anna", "Ben", "Chiara", "David", "Elif", "Farid", "Grace", "Hiro"]),
        random.pick(&["Müller", "Smith", "Rossi", "Tanaka", "Yilmaz", "Novak", "Garcia"]),
        random.pick(&["eu", "us", "apac"]),
        random.pick(&["Created", "Paid", "Shipped", "Cancelled"]),
        price(random),
        items.join(","),
        uuid(random),
        random.pick(&["card", "invoice", "wallet"]),
        random.pick(&note),
    );
    Produced { key: Some(customer.into()), ..Produced::new(START_MS + 10 * number as i64, value) }
}

/// About 290 bytes.
pub(crate) fn log_line(random: &mut Random, number: usize) -> Produced {
    let address = format!("10.251.{}.{}", random.below(16), random.below(256));
    let message = match random.below(6) {
        0 => format!("Received block blk_{} of size {} from /{address}", random.bits() >> 1, 67_108_864),
        1 => format!(
            "GET /api/v2/orders/{}/items HTTP/1.1 status: 200 len: {} time: 0.{:03}",
            random.below(99_999),
            random.below(4000),
            random.below(999)
        ),
        2 => format!(
            "Connection from {address} port {} closed by the peer after a timeout",
            32_768 + random.below(28_000)
        ),
        3 => format!(
            r#"Failed password for invalid user \"{}\" from {address}"#,
            random.pick(&["admin", "test", "oracle"])
        ),
        4 => format!(
            "Finished task {}.0 in stage {}.0 in {} ms on executor {}",
            random.below(200),
            random.below(40),
            random.below(900),
            random.below(12)
        ),
        _ => "Notification time out: the session has expired, and the client will connect again".to_owned(),
    };
    let value = format!(
        r#"{{"time":"2026-12-11T{:02}:{:02}:{:02}.{:03}Z","level":"{}","service":"{}","host":"node-{}","logger":"org.example.server.RequestHandler","trace_id":"{:016x}{:016x}","message":"{message}"}}"#,
        number / 360_000 % 24,
        number / 6000 % 60,
        number / 100 % 60,
        number % 100 * 10,
        random.pick(&["INFO", "INFO", "INFO", "DEBUG", "WARN", "ERROR"]),
        random.pick(&["checkout", "gateway", "storage", "billing"]),
        random.below(40),
        random.bits(),
        random.bits(),
    );
    Produced::new(START_MS + 10 * number as i64, value)
}

/// Returns a partition of at least this size.
pub(crate) fn filled(bytes: u64, batch_records: usize, record: fn(&mut Random, usize) -> Produced) -> Log {
    let (mut log, mut random, mut size) = (Log::new("t", 0), Random::new(1), 0);
    while size < bytes {
        let first = log.offsets.end as usize;
        log.append(&(first..first + batch_records).map(|number| record(&mut random, number)).collect::<Vec<_>>());
        size += log.batches.last().map_or(0, |batch| batch.bytes.len() as u64);
    }
    log
}
