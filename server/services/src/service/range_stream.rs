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

/// A page, which is encoded only after its memory is reserved, and the pages after it.
type Page = (RangeStreamResponse, Option<RangePages>);

/// Serves one call.
pub(crate) async fn serve(node: Node, request: Request<Body>) -> Result<Response<Body>, Status> {
    let (context, account, request) = only_request::<RangeRequest>(&node, request).await?;
    if oxetcd_mvcc::internal::needs_sort(&request) {
        return sorted(&node, &context, account.as_ref(), &request).await;
    }
    // Only the first page can be dropped and read again.
    let open = || first_page(&node, &context, &request);
    let size = |(first, _): &Page| first.encoded_len();
    let ((first, rest), charge) = Account::build(account.as_ref(), request.encoded_len(), open, size).await?;
    let rest =
        stream::try_unfold((rest, first.encoded_len(), account), |(rest, last_bytes, account)| async move {
            let Some(pages) = rest else { return Ok(None) };
            let mut charge = None;
            if let Some(account) = &account {
                // Reserves twice the last page: with records of similar size, a page grows by no more than
                // that.
                charge = Some(account.wait_in_body(2 * last_bytes).await);
            }
            let (message, rest) = pages.next().await.map_err(status::of)?;
            let bytes = message.encoded_len();
            if let Some(charge) = &charge {
                charge.lock().resize(bytes);
            }
            Ok(Some((Whole::of(&message).charged_to(charge), (rest, bytes, account))))
        });
    Ok(streaming::respond(stream::iter([Ok(Whole::of(&first).charged_to(charge))]).chain(rest).boxed()))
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
    let size = node.estimates().sort_of_range(context, request).await.map_err(status::of)?;
    let open = || first_page(node, context, request);
    let part_bytes = |(first, rest): &Page| {
        first.encoded_len() + rest.as_ref().map_or(0, |_| RangePages::SORTED_PAGE_BYTES)
    };
    let (page, charge) = match account {
        Some(account) if size.peak_bytes > 0 => {
            let bytes = size.peak_bytes + size.unread_bytes.min(RangePages::SORTED_PAGE_BYTES);
            let charge = account.reserve(bytes, request.encoded_len()).await?;
            (open().await?, Some(charge))
        }
        _ => Account::build(account, request.encoded_len(), open, part_bytes).await?,
    };
    let working_bytes = size.kept_bytes + part_bytes(&page);
    let rest = stream::try_unfold(page.1, |rest| async move {
        let Some(pages) = rest else { return Ok(None) };
        pages.next().await.map(Some).map_err(status::of)
    });
    let pages = stream::iter([Ok(page.0)]).chain(rest);
    let response = streaming::respond(pages.map_ok(|page| Whole::of(&page)).boxed());
    Ok(match charge {
        Some(charge) => charge.sending(response, 0, working_bytes),
        None => response,
    })
}

async fn first_page(node: &Node, context: &Context, request: &RangeRequest) -> Result<Page, Status> {
    let pages = node.keys().range_stream(context, request).await.map_err(status::of)?;
    pages.next().await.map_err(status::of)
}
