//! The bytes of a label and of the ledger (`docs/format.md`).

use bytes::{Buf, BufMut};
use chronik_state::ids::{LogId, TopicId};
use chronik_state::stores::{Claim, FIRST_STORE_ID, KnownStore, Label, Ledger, Stamp};

const LABEL_MAGIC: &[u8] = b"CHKLABL1";
const LEDGER_MAGIC: &[u8] = b"CHKLEDG1";

pub(super) fn encode_label(label: &Label) -> Vec<u8> {
    let mut bytes = [LABEL_MAGIC, &label.owner, &label.id].concat();
    put_stamp(&mut bytes, label.stamp);
    bytes.put_u64(label.start);
    bytes.put_u64(label.first_lsn);
    bytes
}

pub(super) fn decode_label(bytes: &[u8]) -> Option<Label> {
    let bytes = &mut bytes.strip_prefix(LABEL_MAGIC)?;
    let (owner, id, stamp) = (id(bytes)?, id(bytes)?, stamp(bytes)?);
    let [start, first_lsn] = [(); 2].map(|()| bytes.try_get_u64().unwrap_or(0));
    Some(Label { owner, id, stamp, start, first_lsn })
}

pub(super) fn encode_ledger(ledger: &Ledger) -> Vec<u8> {
    let mut bytes = LEDGER_MAGIC.to_vec();
    bytes.put_u32(ledger.generation);
    bytes.put_u32(ledger.paths.len() as u32);
    ledger.paths.iter().for_each(|path| put_text(&mut bytes, path));
    bytes.put_u32(ledger.stores.len() as u32);
    for (id, store) in &ledger.stores {
        bytes.put_slice(id);
        put_text(&mut bytes, &store.path);
        put_stamp(&mut bytes, store.stamp);
    }
    let mut replicas = Vec::from_iter(ledger.replicas.iter().map(|(log, store)| ((log.topic, store), log.partition)));
    replicas.sort_unstable();
    for group in replicas.chunk_by(|one, next| one.0 == next.0) {
        let (topic, store) = group[0].0;
        bytes.put_slice(&topic.0);
        bytes.put_slice(store);
        bytes.put_u32(group.len() as u32);
        group.iter().for_each(|(_, partition)| bytes.put_i32(*partition));
    }
    // Versions without claims read each as a group without partitions, and so ignore it.
    let unclaimed = ledger.unclaimed_until.map(|last| Claim { store: FIRST_STORE_ID, start: 0, first: 0, last });
    for claim in unclaimed.iter().chain(&ledger.claims) {
        bytes.put_u64(claim.start);
        bytes.put_u32(claim.first);
        bytes.put_u32(claim.last);
        bytes.put_slice(&claim.store);
        bytes.put_u32(0);
    }
    bytes
}

pub(super) fn decode_ledger(bytes: &[u8]) -> Option<Ledger> {
    let bytes = &mut bytes.strip_prefix(LEDGER_MAGIC)?;
    let mut ledger = Ledger { generation: number(bytes)?, ..Ledger::default() };
    for _ in 0..number(bytes)? {
        ledger.paths.insert(text(bytes)?);
    }
    for _ in 0..number(bytes)? {
        ledger.stores.insert(id(bytes)?, KnownStore { path: text(bytes)?, stamp: stamp(bytes)? });
    }
    while !bytes.is_empty() {
        let (topic, store, count) = (TopicId(id(bytes)?), id(bytes)?, number(bytes)?);
        if count == 0 {
            match decode_claim(&topic.0, store)? {
                claim if store == FIRST_STORE_ID => ledger.unclaimed_until = Some(claim.last),
                claim => ledger.claims.push(claim),
            }
        }
        for _ in 0..count {
            ledger.replicas.insert(LogId { topic, partition: number(bytes)?.cast_signed() }, store);
        }
    }
    Some(ledger)
}

fn decode_claim(mut bytes: &[u8], store: [u8; 16]) -> Option<Claim> {
    Some(Claim { store, start: bytes.try_get_u64().ok()?, first: number(&mut bytes)?, last: number(&mut bytes)? })
}

fn put_stamp(bytes: &mut Vec<u8>, stamp: Stamp) {
    bytes.put_u32(stamp.generation);
    bytes.put_u32(stamp.count);
}

fn put_text(bytes: &mut Vec<u8>, text: &str) {
    bytes.put_u32(text.len() as u32);
    bytes.put_slice(text.as_bytes());
}

fn number(bytes: &mut &[u8]) -> Option<u32> {
    bytes.try_get_u32().ok()
}

fn id(bytes: &mut &[u8]) -> Option<[u8; 16]> {
    bytes.split_off(..16)?.try_into().ok()
}

fn stamp(bytes: &mut &[u8]) -> Option<Stamp> {
    Some(Stamp { generation: number(bytes)?, count: number(bytes)? })
}

fn text(bytes: &mut &[u8]) -> Option<String> {
    let length = number(bytes)? as usize;
    String::from_utf8(bytes.split_off(..length)?.to_vec()).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_changed_or_cut_ledger_is_refused_or_decodes_to_a_stable_one() {
        let stamp = Stamp { generation: 3, count: 9 };
        let replica = |n: u8| (LogId { topic: TopicId([n % 2; 16]), partition: n.into() }, [n % 3; 16]);
        let ledger = Ledger {
            generation: 3,
            paths: ["/a".to_owned(), "/ü".to_owned()].into(),
            stores: [([1; 16], KnownStore { path: "/a".to_owned(), stamp })].into(),
            replicas: (0..9).map(replica).collect(),
            claims: vec![Claim { store: [1; 16], start: 7, first: 2, last: u32::MAX }],
            unclaimed_until: Some(1),
            ..Ledger::default()
        };
        let bytes = encode_ledger(&ledger);
        assert_eq!(decode_ledger(&bytes), Some(ledger));
        for (at, mask) in (0..bytes.len()).flat_map(|at| [1, 0x80, 0xff].map(|mask| (at, mask))) {
            let mut changed = bytes.clone();
            changed[at] ^= mask;
            for found in [&changed[..], &bytes[..at]].into_iter().filter_map(decode_ledger) {
                assert_eq!(decode_ledger(&encode_ledger(&found)), Some(found));
            }
        }
        let label = Label { owner: [1; 16], id: [2; 16], stamp, start: 7, first_lsn: 5 };
        let bytes = encode_label(&label);
        assert_eq!(decode_label(&bytes), Some(label));
        // The label of 0.15 ends after the stamp, and that of 0.20 after the start.
        let stamp_end = bytes.len() - 16;
        assert_eq!(decode_label(&bytes[..stamp_end + 8]), Some(Label { first_lsn: 0, ..label }));
        assert_eq!(decode_label(&bytes[..stamp_end]), Some(Label { start: 0, first_lsn: 0, ..label }));
        assert!((0..stamp_end).all(|end| decode_label(&bytes[..end]).is_none()));
    }
}
