//! Any `:authority`, in any encoding and framing, at any time.

use crate::support::{POST, Peer, describing, request};
use oxetcd_testkit::http2::*;
use oxetcd_transport::Filter;

const REPLACED: &str = "invalid,authority";
const START: &[u8] = b"\x83\x86\x84";

fn text(content: &[u8], is_huffman: bool) -> Vec<u8> {
    let mut bytes = content.to_vec();
    if is_huffman {
        bytes.clear();
        httlib_huffman::encode(content, &mut bytes).expect("every byte has a code");
    }
    [&[u8::from(is_huffman) << 7 | bytes.len() as u8][..], &bytes].concat()
}

/// One frame; one with padding and priority; a frame for each byte.
fn framed(style: usize, stream: u32, block: &[u8]) -> Vec<u8> {
    match style {
        0 => request(stream, block),
        1 => frame(HEADERS, 0x2d, stream, &[&[3, 0, 0, 0, 0, 15], block, &[0; 3]].concat()),
        _ => {
            let mut frames = frame(HEADERS, END_STREAM, stream, &[]);
            frames.extend(block.chunks(1).flat_map(|byte| frame(CONTINUATION, 0, stream, byte)));
            [frames, frame(CONTINUATION, END_HEADERS, stream, &[])].concat()
        }
    }
}

#[tokio::test]
async fn only_invalid_authorities_are_replaced() {
    let odd = ODD_AUTHORITIES.map(|authority| (authority, REPLACED));
    let valid = ["localhost:2379", "[::1]:2379"].map(|authority| (authority.as_bytes(), authority));
    for read_bytes in [1, 7, 1 << 16] {
        let mut peer = Peer::http2(describing(), read_bytes).await;
        let mut stream = 1;
        for (authority, expected) in valid.into_iter().chain(odd).chain(valid) {
            for (style, is_huffman) in (0..3).flat_map(|style| [(style, false), (style, true)]) {
                let name = text(b":authority", is_huffman);
                let value = text(authority, is_huffman);
                let fields = [
                    [&[0x01][..], &value].concat(),
                    [&[0x10][..], &name, &value].concat(),
                    [&[0x41][..], &value].concat(),
                    [&[0x40][..], &name, &value].concat(),
                    // The newest entry: whole, and only its name.
                    vec![0xbe],
                    [&[0x7e][..], &value].concat(),
                ];
                for field in fields {
                    peer.send(&framed(style, stream, &[START, &field, &literal("tag", b"t")].concat())).await;
                    assert_eq!(peer.expect(DATA, stream).await, format!("{expected} t 0"), "{field:x?}");
                    stream += 2;
                }
            }
        }
        peer.send(&request(stream, b"\x83\x86\x84\x81")).await;
        assert_eq!(peer.expect(DATA, stream).await, format!("{REPLACED}  0"), "the static, empty value");
    }
}

#[tokio::test]
async fn references_to_the_dynamic_table_keep_their_meaning() {
    let mut peer = Peer::http2(describing(), 1 << 16).await;
    // Each request inserts an authority and a tag, 81 bytes at most, and refers to all tags that are sure to
    // remain.
    for round in 0..200usize {
        let (authority, expected) = if round % 3 == 0 { ("m", "m") } else { ("/", REPLACED) };
        let tag = |round: usize| format!("{round:03}");
        // From the second round on, the name comes from the previous authority.
        let name: &[u8] = if round == 0 { &[0x41] } else { &[0x7f, 0] };
        let mut block = [START, name, &text(authority.as_bytes(), false), &[0x40]].concat();
        block.extend([text(b"tag", false), text(tag(round).as_bytes(), true)].concat());
        let mut tags = tag(round);
        for age in 1..=round.min(49) {
            let index = 62 + 2 * age as u8;
            block.extend(if index < 127 { vec![0x80 | index] } else { vec![0xff, index - 127] });
            // The same entry as the name of a literal.
            block.extend(if index < 143 { vec![0x0f, index - 15] } else { vec![0x0f, index - 15, 1] });
            block.extend(text(b"-", false));
            tags += &(tag(round - age) + "-");
        }
        let stream = 2 * round as u32 + 1;
        peer.send(&request(stream, &block)).await;
        assert_eq!(peer.expect(DATA, stream).await, format!("{expected} {tags} 0"));
    }
}

#[tokio::test]
async fn a_repeated_authority_stays_an_error() {
    let mut peer = Peer::http2(describing(), 1 << 16).await;
    peer.send(&request(1, &[START, &[0x81; 1000]].concat())).await;
    assert_eq!(peer.expect(RST_STREAM, 1).await, "\0\0\0\x01");
    peer.send(&request(3, POST)).await;
    assert_eq!(peer.expect(DATA, 3).await, "m  0");
}

#[test]
fn input_that_the_filter_cannot_parse_passes_unchanged() {
    for frames in [
        frame(HEADERS, END_HEADERS, 1, &[0xff; 9]),
        frame(HEADERS, END_HEADERS, 1, &[0x83; (1 << 14) + 1]),
        [frame(HEADERS, 0, 1, START), frame(DATA, 0, 1, b"within a header block")].concat(),
        frame(CONTINUATION, END_HEADERS, 1, START),
    ] {
        let input = [&b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"[..], &frames].concat();
        let mut rest = Vec::new();
        let unchanged = Filter::default().push(&input, &mut rest);
        assert_eq!([&input[..unchanged], &rest].concat(), input);
    }
}

#[tokio::test]
async fn a_preface_in_pieces_opens_a_filtered_connection() {
    // An HTTP/1 parser would skip the empty line, which must not take the connection past the filter.
    for (empty_line, read_bytes) in (1..=24).flat_map(|bytes| [("", bytes), ("\r\n", bytes)]) {
        let mut peer = Peer::connect(describing(), read_bytes);
        peer.send(&[empty_line.as_bytes(), &preface()].concat()).await;
        assert_eq!(peer.next().await.expect("a frame").0, SETTINGS, "reads of {read_bytes} bytes");
        peer.send(&request(1, b"\x83\x86\x84\x01\x01/")).await;
        assert_eq!(peer.expect(DATA, 1).await, format!("{REPLACED}  0"));
    }
}

#[test]
fn an_http1_request_that_begins_like_the_preface_passes_whole() {
    let request = b"PRI * HTTP/1.1\r\n\r\n";
    let mut filter = Filter::default();
    let mut output = Vec::<u8>::new();
    for byte in request.chunks(1) {
        let mut rest = Vec::new();
        let unchanged = filter.push(byte, &mut rest);
        output.extend(byte[..unchanged].iter().chain(&rest));
    }
    assert_eq!(output, request);
}
