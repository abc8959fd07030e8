//! Generated records that resemble those of applications: orders with two UUIDs, and log lines with a trace id.

use std::time::SystemTime;

/// The records of a topic are spread over this time, which ends at the start of the run.
const SPAN_MS: i64 = 24 * 3_600_000;

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Kind {
    Logs,
    Orders,
}

pub(super) struct Generated {
    pub(super) timestamp_ms: i64,
    pub(super) key: Option<String>,
    pub(super) value: String,
}

/// The records of one topic. Each call of [`Records::iter`] returns the same ones.
pub(super) struct Records {
    pub(super) kind: Kind,
    pub(super) count: usize,
    end_ms: i64,
}

/// SplitMix64.
struct Random(u64);

impl Records {
    pub(super) fn of_size(kind: Kind, bytes: usize) -> Records {
        let end_ms = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as i64;
        let sample = Records { kind, count: 1000, end_ms };
        Records {
            count: bytes * sample.count / sample.iter().map(|record| record.value.len()).sum::<usize>(),
            ..sample
        }
    }

    pub(super) fn topic(&self) -> &'static str {
        if self.kind == Kind::Logs { "logs" } else { "orders" }
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = Generated> {
        (0..self.count).map(|number| {
            let timestamp_ms = self.end_ms - SPAN_MS + SPAN_MS * number as i64 / self.count as i64;
            let random = &mut self.random(number);
            if self.kind == Kind::Logs { log_line(random, timestamp_ms) } else { order(random, number, timestamp_ms) }
        })
    }

    /// Returns the `order_id` of one of `of` orders that are evenly spread over the topic.
    pub(super) fn order_id(&self, index: usize, of: usize) -> String {
        self.random((2 * index + 1) * self.count / (2 * of)).uuid()
    }

    fn random(&self, number: usize) -> Random {
        Random(Random(2 * number as u64 + u64::from(self.kind == Kind::Logs)).bits())
    }
}

/// About 400 bytes.
fn order(random: &mut Random, number: usize, timestamp_ms: i64) -> Generated {
    let (id, customer) = (random.uuid(), format!("cust-{}", random.below(50_000)));
    let item = |random: &mut Random| {
        let (sku, quantity) = (random.below(5000), 1 + random.below(4));
        format!(r#"{{"sku":"SKU-{sku}","quantity":{quantity},"price":{}}}"#, random.price())
    };
    let items: Vec<String> = (0..1 + random.below(3)).map(|_| item(random)).collect();
    let value = format!(
        r#"{{"order_id":"{id}","number":{},"time":{timestamp_ms},"customer":{{"id":"{customer}","name":"{} {}"}},"region":"{}","status":"{}","amount":{},"items":[{}],"payment":{{"id":"{}","method":"{}"}},"message":"{}"}}"#,
        1_000_000 + number,
        random.pick(&["Anna", "Ben", "Chiara", "David", "Elif", "Farid", "Grace", "Hiro"]),
        random.pick(&["Müller", "Smith", "Rossi", "Tanaka", "Yilmaz", "Novak", "Garcia"]),
        random.pick(&["eu", "us", "apac"]),
        random.pick(&["Created", "Paid", "Shipped", "Cancelled"]),
        random.price(),
        items.join(","),
        random.uuid(),
        random.pick(&["card", "invoice", "wallet"]),
        random.pick(&[
            "leave at the door",
            "gift wrap please",
            "call before delivery",
            "card declined, second attempt"
        ]),
    );
    Generated { timestamp_ms, key: Some(customer), value }
}

/// About 260 bytes.
fn log_line(random: &mut Random, timestamp_ms: i64) -> Generated {
    let address = format!("10.251.{}.{}", random.below(16), random.below(256));
    let [large, medium, small] = [99_999, 4000, 200].map(|end| random.below(end));
    let message = match random.below(6) {
        0 => format!("Received block blk_{} of size 67108864 from /{address}", random.bits() >> 1),
        1 => format!("GET /api/v2/orders/{large}/items HTTP/1.1 status: 200 len: {medium} time: 0.{small:03}"),
        2 => format!("Connection from {address} port {} closed by the peer after a timeout", 32_768 + large / 4),
        3 => format!(
            r#"Failed password for invalid user \"{}\" from {address}"#,
            random.pick(&["admin", "test", "oracle"])
        ),
        4 => format!("Finished task {small}.0 in stage {}.0 in {medium} ms on executor {}", large % 40, large % 12),
        _ => "Notification time out: the session has expired, and the client will connect again".to_owned(),
    };
    let value = format!(
        r#"{{"time":{timestamp_ms},"level":"{}","service":"{}","host":"node-{}","logger":"org.example.server.RequestHandler","trace_id":"{:016x}{:016x}","message":"{message}"}}"#,
        random.pick(&["INFO", "INFO", "INFO", "DEBUG", "WARN", "ERROR"]),
        random.pick(&["checkout", "gateway", "storage", "billing"]),
        random.below(40),
        random.bits(),
        random.bits(),
    );
    Generated { timestamp_ms, key: None, value }
}

impl Random {
    fn bits(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ self.0 >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ mixed >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ mixed >> 31
    }

    fn below(&mut self, end: u64) -> u64 {
        self.bits() % end
    }

    fn pick(&mut self, words: &[&'static str]) -> &'static str {
        words[self.below(words.len() as u64) as usize]
    }

    fn price(&mut self) -> String {
        format!("{}.{:02}", self.below(300), self.below(100))
    }

    fn uuid(&mut self) -> String {
        let hex = format!("{:016x}{:016x}", self.bits(), self.bits());
        format!("{}-{}-4{}-a{}-{}", &hex[..8], &hex[8..12], &hex[13..16], &hex[17..20], &hex[20..])
    }
}
