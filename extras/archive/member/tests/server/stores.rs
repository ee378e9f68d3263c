//! Stores with limits, as a mock on loopback; and an archive of an earlier release.

use super::{AGE, Archive, FAILURES, histories::check_config, metric, put, stop, until};
use std::{
    collections::BTreeMap,
    fs,
    io::{self, BufRead, BufReader, Read, Write},
    net::{TcpListener, TcpStream},
    sync::{Arc, Mutex},
    thread,
};

const PAGE: usize = 2;

/// The status and the body of a response.
pub(super) type Response = (u16, Vec<u8>);
/// Sees the bucket and a request's method, target and body, and may respond in place of the bucket.
pub(super) type Fault = Box<dyn FnMut(&mut Bucket, &str, &str, &[u8]) -> Option<Response> + Send>;

#[derive(Default)]
pub(super) struct Bucket {
    pub(super) fault: Option<Fault>,
    pub(super) objects: BTreeMap<String, Vec<u8>>,
    /// The names that listings have returned.
    listed: Vec<String>,
    /// If set, requests get no answer, and their connections are kept here.
    hung: Option<Vec<TcpStream>>,
    /// If set, whether uploads must have a checksum header, or must not.
    wants_checksum: Option<bool>,
    refused_uploads: usize,
}

impl Bucket {
    /// Speaks enough of S3. As a WebDAV server it takes objects and lists none.
    fn answer(&mut self, method: &str, target: &str, body: Vec<u8>) -> Option<Vec<u8>> {
        let target = target.replace("%2F", "/");
        let (path, query) = target.split_once('?').unwrap_or((&target, ""));
        let query: BTreeMap<_, _> = query.split('&').filter_map(|pair| pair.split_once('=')).collect();
        let name = path.trim_start_matches("/bucket/");
        match (method, query.get("prefix")) {
            ("PUT", _) => {
                self.objects.insert(name.to_owned(), body);
                Some(Vec::new())
            }
            ("GET", None) => self.objects.get(name).cloned(),
            ("GET", Some(prefix)) => Some(self.list(prefix, &query).into()),
            ("DELETE", _) => {
                self.objects.remove(name);
                Some(Vec::new())
            }
            ("POST", _) => {
                let body = String::from_utf8_lossy(&body);
                let names = body.split("<Key>").skip(1).filter_map(|rest| Some(rest.split_once('<')?.0));
                let names = names.inspect(|name| drop(self.objects.remove(*name)));
                let deleted: String =
                    names.map(|name| format!("<Deleted><Key>{name}</Key></Deleted>")).collect();
                Some(format!("<DeleteResult>{deleted}</DeleteResult>").into())
            }
            _ => None,
        }
    }

    fn list(&mut self, prefix: &str, query: &BTreeMap<&str, &str>) -> String {
        let after = query.get("continuation-token").or(query.get("start-after")).copied().unwrap_or_default();
        let found = self.objects.iter().filter(|(name, _)| name.starts_with(prefix) && name.as_str() > after);
        let mut text = String::new();
        let now = jiff::Timestamp::now();
        for (count, (name, content)) in found.enumerate() {
            if query.contains_key("delimiter") {
                let directory = name[prefix.len()..].split('/').next().unwrap_or_default();
                text += &format!("<CommonPrefixes><Prefix>{prefix}{directory}/</Prefix></CommonPrefixes>");
            } else if count == PAGE {
                text += &format!(
                    "<NextContinuationToken>{}</NextContinuationToken>",
                    self.listed[self.listed.len() - 1]
                );
                break;
            } else {
                let size = content.len();
                text += &format!(
                    "<Contents><Key>{name}</Key><Size>{size}</Size><LastModified>{now}</LastModified></Contents>"
                );
                self.listed.push(name.clone());
            }
        }
        format!("<ListBucketResult>{text}</ListBucketResult>")
    }
}

fn serve_request(bucket: &Mutex<Bucket>, mut stream: &TcpStream) -> io::Result<()> {
    let mut reader = BufReader::new(stream);
    let head: Vec<_> =
        reader.by_ref().lines().map_while(Result::ok).take_while(|line| !line.is_empty()).collect();
    let length = head.iter().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
    let mut body = vec![0; length.unwrap_or(0)];
    reader.read_exact(&mut body)?;
    let words: Vec<_> = head.iter().take(1).flat_map(|line| line.split(' ')).collect();
    let [method, target, _] = words[..] else { return Ok(()) };
    if let Some(hung) = &mut bucket.lock().expect("no panic").hung {
        hung.push(stream.try_clone()?);
        return Ok(());
    }
    let has_checksum = head.iter().any(|line| line.starts_with("x-amz-checksum-"));
    let (status, body) = {
        let mut bucket = bucket.lock().expect("no panic");
        let mut fault = bucket.fault.take();
        let injected = fault.as_mut().and_then(|fault| fault(&mut bucket, method, target, &body));
        bucket.fault = fault;
        if let Some(response) = injected {
            response
        } else if method == "PUT" && bucket.wants_checksum == Some(!has_checksum) {
            bucket.refused_uploads += 1;
            (400, b"<Error><Code>InvalidRequest</Code></Error>".to_vec())
        } else {
            bucket.answer(method, target, body).map_or((404, Vec::new()), |body| (200, body))
        }
    };
    let headers = "ETag: \"1\"\r\nLast-Modified: Thu, 31 Jan 2030 09:14:00 GMT\r\nConnection: close";
    write!(stream, "HTTP/1.1 {status} -\r\n{headers}\r\nContent-Length: {}\r\n\r\n", body.len())?;
    stream.write_all(&body)
}

/// An archive in a mock, on a host without CA certificates. Credentials and endpoint are explicit.
pub(super) fn mocked(scheme: &str) -> (Archive, Arc<Mutex<Bucket>>) {
    let mut archive = Archive::new();
    let bucket = Arc::<Mutex<Bucket>>::default();
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let served = bucket.clone();
    let endpoint = format!("http://{}", listener.local_addr().expect("an address"));
    thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            drop(serve_request(&served, &stream));
        }
    });
    archive.url = if scheme == "s3" { "s3://bucket/prod".to_owned() } else { format!("{endpoint}/prod") };
    let path = |name| archive.path(name).display().to_string();
    archive.env = vec![
        ("AWS_ENDPOINT_URL", endpoint.clone()),
        ("AWS_ENDPOINT_URL_S3", endpoint),
        ("AWS_ACCESS_KEY_ID", "test".to_owned()),
        ("AWS_SECRET_ACCESS_KEY", "test".to_owned()),
        ("NO_PROXY", "127.0.0.1".to_owned()),
        ("SSL_CERT_FILE", path("no-folder")),
        ("SSL_CERT_DIR", path("objects")),
    ];
    (archive, bucket)
}

#[tokio::test]
#[ignore = "full tier"]
async fn members_and_restores_list_only_the_log_that_they_need() {
    let (archive, bucket) = mocked("s3");
    let server = archive.start("data", &["--archive-base-interval=1ms", "--archive-interval=10ms"]);
    let bases =
        || bucket.lock().expect("no panic").objects.keys().filter(|name| name.contains("/base/")).count();
    for revision in 2..=20 {
        until("all is archived", || metric(&server, AGE) == 0.0 && bases() >= revision - 1).await;
        put(&server.url(), &revision.to_string()).await;
    }
    stop(server);
    let segments_listed = |work: &dyn Fn()| {
        bucket.lock().expect("no panic").listed.clear();
        work();
        let mut listed = std::mem::take(&mut bucket.lock().expect("no panic").listed);
        listed.sort();
        listed.dedup();
        listed.iter().filter(|name| name.contains("/log/")).count()
    };
    assert_eq!(segments_listed(&|| assert_eq!(archive.spans(), [[(1, 20)]])), 19);
    assert!(segments_listed(&|| assert_eq!(archive.value(&[]).as_deref(), Ok("20"))) <= 3);
    assert!(segments_listed(&|| assert_eq!(archive.value(&["--to-revision=9"]).as_deref(), Ok("9"))) <= 6);
    assert!(segments_listed(&|| stop(archive.start("data", &[]))) <= 4);
}

#[tokio::test]
#[ignore = "full tier"]
async fn uploads_have_a_checksum_if_the_bucket_requires_one() {
    for is_locked in [false, true] {
        let (archive, bucket) = mocked("s3");
        let take_refused = || std::mem::take(&mut bucket.lock().expect("no panic").refused_uploads);
        bucket.lock().expect("no panic").wants_checksum = Some(is_locked);
        let (code, output) = check_config(&archive, &[]);
        assert_eq!((code, take_refused()), (Some(0), usize::from(is_locked)), "{output}");
        let server = archive.start("data", &[]);
        put(&server.url(), "2").await;
        archive.reaches(2).await;
        assert_eq!(take_refused() > 0, is_locked);
        put(&server.url(), "3").await;
        archive.reaches(3).await;
        assert_eq!(take_refused(), 0, "the member remembers what works");
        bucket.lock().expect("no panic").wants_checksum = Some(!is_locked);
        put(&server.url(), "4").await;
        archive.reaches(4).await;
        assert_eq!(metric(&server, FAILURES), 0.0);
        assert_eq!(archive.value(&[]).as_deref(), Ok("4"));
    }
}

#[tokio::test]
#[ignore = "full tier"]
async fn store_that_omits_uploads_from_listings_is_unhealthy() {
    let (archive, bucket) = mocked("http");
    let (code, output) = check_config(&archive, &[]);
    assert!(code == Some(1) && output.contains("does not list it"), "{output}");
    bucket.lock().expect("no panic").objects.clear();
    let server = archive.start("data", &[]);
    put(&server.url(), "2").await;
    until("it has tried again", || metric(&server, FAILURES) >= 2.0).await;
    assert!(metric(&server, AGE) > 0.0);
    assert_eq!(bucket.lock().expect("no panic").objects.len(), 1, "only the first marker is written");
}

#[tokio::test]
#[ignore = "full tier"]
async fn a_member_with_nothing_to_upload_does_not_wait_for_a_hung_store() {
    let (archive, bucket) = mocked("s3");
    let server = archive.start("data", &[]);
    until("all is archived", || metric(&server, AGE) == 0.0).await;
    bucket.lock().expect("no panic").hung = Some(Vec::new());
    until("a listing hangs", || bucket.lock().expect("no panic").hung.iter().flatten().count() > 0).await;
    let began = std::time::Instant::now();
    stop(server);
    assert!(began.elapsed().as_secs() < 20, "it has waited for its timeout");
}

/// `format1.txt` has the names and the bytes of the objects that release a780eeb5 wrote in two runs of a
/// member.
#[test]
fn an_archive_of_an_earlier_release_restores() {
    let archive = Archive::new();
    for line in include_str!("format1.txt").lines() {
        let (name, hex) = line.split_once(' ').unwrap_or((line, ""));
        let bytes: Result<Vec<_>, _> =
            (0..hex.len()).step_by(2).map(|at| u8::from_str_radix(&hex[at..at + 2], 16)).collect();
        let path = archive.path("objects").join(name);
        fs::create_dir_all(path.parent().expect("a folder")).expect("created");
        fs::write(path, bytes.expect("hexadecimal")).expect("written");
    }
    archive.run("verify", &[]).expect("all objects are intact");
    assert_eq!(archive.spans(), [[(1, 5)]]);
    for revision in ["2", "3", "4", "5"] {
        assert_eq!(archive.value(&["--to-revision", revision]).as_deref(), Ok(revision));
    }
    let time =
        &archive.run("restore", &["--output=restored.db", "--to-revision=4"]).expect("restored")["time"];
    assert_eq!(archive.value(&["--to-time", time.as_str().expect("a time")]).as_deref(), Ok("4"));
    archive.run("restore", &["--output=restored.zst", "--to-revision=4"]).expect("restored");
    let unpacked =
        zstd::decode_all(&fs::read(archive.path("restored.zst")).expect("a file")[..]).expect("zstd");
    assert_eq!(unpacked.len() as u64, fs::metadata(archive.path("restored.db")).expect("a file").len());
}
