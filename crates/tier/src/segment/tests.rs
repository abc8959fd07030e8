//! Pins version 1 of the layout.

use chronik_state::tier::SegmentId;

use super::*;

#[test]
fn an_index_has_the_documented_bytes() {
    let words = [1_u32, 9, 0, 100, 0, 200, 3, 4, 5, 6, 7].map(u32::to_be_bytes);
    let mut bytes = [b"CHRTIER\x01", words.as_flattened()].concat();
    let chunk = ChunkEntry {
        end_offset: 100,
        max_timestamp: 200,
        part: 3,
        position: 4,
        batches_bytes: 5,
        aborted_count: 6,
        checksum: 7,
    };
    let index = Index { chunks: vec![chunk], producers_checksum: Some(9) };
    assert_eq!(index.encode(), bytes);
    assert_eq!(Index::decode(&bytes), Some(index));
    assert_eq!(Index::decode(&bytes[..30]), None);
    bytes[7] = 2;
    assert_eq!(Index::decode(&bytes), None);
}

#[test]
fn names_have_the_documented_form() {
    let (id, name) = (SegmentId::new(12, 3, 255), "00000000000000000012-3-00000000000000ff");
    assert_eq!(names::part(&names::segment("p", id), 1), format!("p/{name}/00001.part"));
    assert_eq!(names::parse_segment(name), Some(id));
    assert_eq!(names::parse_segment(&format!("{name}-copy")), None);
}

#[test]
fn a_window_has_the_chunks_that_overlap_it() {
    let chunk = |end_offset| ChunkEntry {
        end_offset,
        max_timestamp: 0,
        part: 0,
        position: 0,
        batches_bytes: 0,
        aborted_count: 0,
        checksum: 0,
    };
    let index = Index { chunks: [10, 20, 30, 40].map(chunk).into(), producers_checksum: None };
    for (offsets, ends) in [(0..10, &[10][..]), (10..21, &[20, 30]), (12..13, &[20]), (35..40, &[40])] {
        assert_eq!(Vec::from_iter(index.of_range(offsets).chunks.iter().map(|chunk| chunk.end_offset)), ends);
    }
}

#[test]
fn a_replaced_index_has_any_checksum_and_the_same_contents() {
    let chunk = |number: u32| ChunkEntry {
        end_offset: number.into(),
        max_timestamp: 7,
        part: number,
        position: 0,
        batches_bytes: number * 1000,
        aborted_count: 0,
        checksum: !number,
    };
    for (count, producers_checksum) in [(1, None), (1, Some(0)), (1000, None), (1000, Some(9))] {
        let index = Index { chunks: (0..count).map(chunk).collect(), producers_checksum };
        for checksum in [0, 1, 0xdead_beef, u32::MAX, crc32c::crc32c(&index.encode())] {
            let bytes = index.encode_with_checksum(checksum);
            assert_eq!(crc32c::crc32c(&bytes), checksum);
            assert_eq!(Index::decode(&bytes).as_ref(), Some(&index));
        }
    }
}
