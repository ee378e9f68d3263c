//! `KV.RangeStream`. Each page stays charged to the memory budget until the connection has taken it.

use super::{Whole, only_request};
use crate::status;
use futures::{StreamExt, TryStreamExt, stream};
use http::{Request, Response};
use oxetcd_api::etcdserverpb::{RangeRequest, RangeStreamResponse};
use oxetcd_mvcc::check;
use oxetcd_node::{Context, Node, RangePages};
use oxetcd_transport::server::{Account, streaming};
use prost::Message;
use tonic::{Status, body::Body};

/// The bytes of a sorted result that the store reads at a time.
const PART_BYTES: usize = 1 << 20;

/// Serves one call.
pub(crate) async fn serve(node: Node, request: Request<Body>) -> Result<Response<Body>, Status> {
    let (context, account, request) = only_request::<RangeRequest>(&node, request).await?;
    if oxetcd_mvcc::internal::needs_sort(&request) {
        return sorted(&node, &context, account.as_ref(), &request).await;
    }
    // Only the first page can be dropped and read again.
    let open =
        || async { next_page(node.keys().range_stream(&context, &request).await.map_err(status::of)?).await };
    let size = |first: &Option<Page>| first.as_ref().map_or(0, |first| first.message.encoded_len());
    let (first, charge) = Account::build(account.as_ref(), request.encoded_len(), open, size).await?;
    let Some(Page { message, rest }) = first else {
        return Ok(streaming::respond::<Whole>(stream::empty().boxed()));
    };
    let rest = stream::try_unfold(
        (rest, message.encoded_len(), account),
        |(rest, last_bytes, account)| async move {
            let Some(pages) = rest else { return Ok(None) };
            let mut charge = None;
            if let Some(account) = &account {
                // Reserves twice the last page: with records of similar size, a page grows by no more than
                // that.
                charge = Some(account.wait_in_body(2 * last_bytes).await);
            }
            let Some(Page { message, rest }) = next_page(pages).await? else { return Ok(None) };
            let bytes = message.encoded_len();
            if let Some(charge) = &charge {
                charge.lock().resize(bytes);
            }
            Ok(Some((Whole::of(&message).charged_to(charge), (rest, bytes, account))))
        },
    );
    Ok(streaming::respond(stream::iter([Ok(Whole::of(&message).charged_to(charge))]).chain(rest).boxed()))
}

/// Serves a sorted range. All its memory is reserved up front, because a call must not wait for more while it
/// holds the sort order.
async fn sorted(
    node: &Node,
    context: &Context,
    account: Option<&Account>,
    request: &RangeRequest,
) -> Result<Response<Body>, Status> {
    check::range_stream(request).map_err(|invalid| status::of(invalid.into()))?;
    let size = node.keys().sort_size(context, request).await.map_err(status::of)?;
    let open =
        || async { next_page(node.keys().range_stream(context, request).await.map_err(status::of)?).await };
    let part_bytes = |first: &Option<Page>| {
        first.as_ref().map_or(0, |first| {
            first.message.encoded_len() + if first.rest.is_some() { PART_BYTES } else { 0 }
        })
    };
    let (first, charge) = match account {
        Some(account) if size.peak_bytes > 0 => {
            let charge = account
                .reserve(size.peak_bytes + size.unread_bytes.min(PART_BYTES), request.encoded_len())
                .await?;
            (open().await?, Some(charge))
        }
        _ => Account::build(account, request.encoded_len(), open, part_bytes).await?,
    };
    let working_bytes = size.kept_bytes + part_bytes(&first);
    let pages = stream::iter(first)
        .flat_map(|Page { message, rest }| stream::iter([Ok(message)]).chain(stream::iter(rest).flatten()));
    let response = streaming::respond(pages.map_ok(|page| Whole::of(&page)).map_err(status::of).boxed());
    Ok(match charge {
        Some(charge) => charge.sending(response, 0, working_bytes),
        None => response,
    })
}

struct Page {
    /// The page, which is encoded only after its memory is reserved.
    message: RangeStreamResponse,
    /// `None` after the last page, which has the header.
    rest: Option<RangePages>,
}

async fn next_page(mut pages: RangePages) -> Result<Option<Page>, Status> {
    Ok(pages.try_next().await.map_err(status::of)?.map(|page| {
        let is_last = page.range_response.as_ref().is_some_and(|response| response.header.is_some());
        Page { message: page, rest: (!is_last).then_some(pages) }
    }))
}
