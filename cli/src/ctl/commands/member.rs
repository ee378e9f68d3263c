//! `member`: lists and changes the cluster's members.

use super::{bad_args, expect_args, failed, is_serializable, member_argument, text};
use crate::{
    args::{Command, Failure, Flag, Invocation},
    ctl::{MAINTENANCE, Session},
    go::quote::quote,
    print::{Format, MemberAction, MemberChanged},
};
use oxetcd_api::etcdserverpb::{
    MemberAddRequest, MemberAddResponse, MemberListRequest, MemberPromoteRequest, MemberRemoveRequest,
    MemberUpdateRequest,
};
use oxetcd_client::Client;
use oxetcd_gotext::url::Url;

static NEW_PEER_URLS: Flag = Flag::text("peer-urls", "", "comma-separated peer URLs of the new member");
static PEER_URLS: Flag = Flag::text("peer-urls", "", "comma-separated peer URLs of the member");
static LEARNER: Flag = Flag::switch("learner", "add the member as a learner, which does not vote");
static CONSISTENCY: Flag =
    Flag::text("consistency", "l", "l: linearizable; s: serializable, which may be stale")
        .choices(&["l", "s"]);

pub(super) static MEMBER: Command = Command {
    group: Some(MAINTENANCE),
    long: "Lists and changes the cluster's members",
    commands: &[&ADD, &LIST, &PROMOTE, &REMOVE, &UPDATE],
    ..Command::new("member", "Membership related commands. Use `etcdctl member --help` to see subcommands")
};

static ADD: Command = Command {
    usage: "<memberName> [options]",
    example: "  etcdctl member add m4 --learner --peer-urls http://10.0.0.4:2380",
    flags: &[&LEARNER, &NEW_PEER_URLS],
    run: Some(|invocation| Box::pin(add(invocation))),
    ..Command::new("add", "Adds a member to the cluster")
};

static REMOVE: Command = Command {
    usage: "<memberID or name>",
    example: "  etcdctl member remove m3\n  etcdctl member remove 8e9e05c52164694d",
    long: "Removes a member from the cluster. A member that has never started has no name yet, so give its ID.\n",
    run: Some(|invocation| Box::pin(remove(invocation))),
    ..Command::new("remove", "Removes a member from the cluster")
};

static UPDATE: Command = Command {
    usage: "<memberID or name> [options]",
    example: "  etcdctl member update m3 --peer-urls http://10.0.0.5:2380",
    flags: &[&PEER_URLS],
    run: Some(|invocation| Box::pin(update(invocation))),
    ..Command::new("update", "Changes the peer URLs of a member")
};

static LIST: Command = Command {
    example: "  etcdctl member list -w table",
    long: "Lists the members of the cluster. The format \"simple\" prints a line of comma-separated values for each:
ID, status, name, peer addresses, client addresses, whether it is a learner.
",
    flags: &[&CONSISTENCY],
    run: Some(|invocation| Box::pin(list(invocation))),
    ..Command::new("list", "Lists the members of the cluster")
};

static PROMOTE: Command = Command {
    usage: "<memberID or name>",
    example: "  etcdctl member promote m4",
    long: "Promotes a learner to a voting member. The learner must have caught up with the leader.\n",
    run: Some(|invocation| Box::pin(promote(invocation))),
    ..Command::new("promote", "Promotes a learner to a voting member")
};

async fn add(invocation: &mut Invocation) -> Result<(), Failure> {
    let matches = &invocation.matches;
    match &matches.args[..] {
        [] => return Err(bad_args("member name not provided")),
        [_] => {}
        args => {
            let urls = args.iter().map(|arg| String::from_utf8_lossy(arg));
            let urls = urls.filter(|arg| arg.to_lowercase().starts_with("http"));
            let hints: Vec<_> = urls.map(|url| format!(", did you mean --peer-urls={url}")).collect();
            return Err(bad_args(format!("too many arguments{}", hints.concat())));
        }
    }
    let name = text(&*matches.args[0])?;
    let peer_urls = text(matches.bytes(&NEW_PEER_URLS))?;
    let request =
        MemberAddRequest { peer_ur_ls: split_urls(&peer_urls)?, is_learner: matches.bool(&LEARNER) };
    let session = Session::begin(invocation)?;
    check_urls(&request.peer_ur_ls)?;
    let response = session.connect_briefly().await?.member_add(request).await.map_err(failed)?;
    session.show(&response)?;
    if session.style.format == Format::Simple {
        session.out.write(settings_of(&response, &name, &peer_urls).as_bytes());
    }
    Ok(())
}

/// The environment variables with which to start the new member.
fn settings_of(response: &MemberAddResponse, name: &str, peer_urls: &str) -> String {
    let new_id = response.member.as_ref().map(|member| member.id);
    let mut cluster = Vec::new();
    for member in &response.members {
        let name = if Some(member.id) == new_id { name } else { &member.name };
        cluster.extend(member.peer_ur_ls.iter().map(|url| format!("{name}={url}")));
    }
    format!(
        "\nETCD_NAME={}\nETCD_INITIAL_CLUSTER={}\nETCD_INITIAL_ADVERTISE_PEER_URLS={}\n\
         ETCD_INITIAL_CLUSTER_STATE=\"existing\"\n",
        quote(name),
        quote(cluster.join(",")),
        quote(peer_urls)
    )
}

async fn remove(invocation: &mut Invocation) -> Result<(), Failure> {
    let member = member_of(invocation)?;
    let session = Session::begin(invocation)?;
    let (client, id) = connect_and_find(&session, &member).await?;
    let response = client.member_remove(MemberRemoveRequest { id }).await.map_err(failed)?;
    session.show(&MemberChanged { id, action: MemberAction::Removed, response })
}

async fn update(invocation: &mut Invocation) -> Result<(), Failure> {
    let member = member_of(invocation)?;
    let peer_urls = split_urls(&text(invocation.matches.bytes(&PEER_URLS))?)?;
    let session = Session::begin(invocation)?;
    check_urls(&peer_urls)?;
    let (client, id) = connect_and_find(&session, &member).await?;
    let request = MemberUpdateRequest { id, peer_ur_ls: peer_urls };
    let response = client.member_update(request).await.map_err(failed)?;
    session.show(&MemberChanged { id, action: MemberAction::Updated, response })
}

async fn list(invocation: &mut Invocation) -> Result<(), Failure> {
    let linearizable = !is_serializable(&invocation.matches.text(&CONSISTENCY))?;
    let session = Session::begin(invocation)?;
    let client = session.connect_briefly().await?;
    session.show(&client.member_list(MemberListRequest { linearizable }).await.map_err(failed)?)
}

async fn promote(invocation: &mut Invocation) -> Result<(), Failure> {
    let member = member_of(invocation)?;
    let session = Session::begin(invocation)?;
    let (client, id) = connect_and_find(&session, &member).await?;
    let response = client.member_promote(MemberPromoteRequest { id }).await.map_err(failed)?;
    session.show(&MemberChanged { id, action: MemberAction::Promoted, response })
}

/// The command's only argument, which is a member's id or name.
fn member_of(invocation: &Invocation) -> Result<Vec<u8>, Failure> {
    expect_args(invocation, 1, "member ID is not provided")?;
    Ok(invocation.matches.args[0].clone())
}

/// Returns a client and the id of `member`. The lookup and the client's calls share the command timeout.
async fn connect_and_find(session: &Session, member: &[u8]) -> Result<(Client, u64), Failure> {
    let deadline = session.deadline();
    let client = session.connect().await?.with_deadline(deadline);
    let not_an_id = |error| bad_args(format!("bad member ID arg ({error}), expecting ID in Hex"));
    let id = member_argument::resolve(member, &client, deadline, not_an_id).await?;
    Ok((client, id))
}

fn check_urls(urls: &[String]) -> Result<(), Failure> {
    urls.iter().try_for_each(|url| Url::parse_member(url).map(drop).map_err(failed))
}

fn split_urls(urls: &str) -> Result<Vec<String>, Failure> {
    if urls.is_empty() {
        return Err(bad_args("member peer urls not provided"));
    }
    Ok(urls.split(',').map(str::to_owned).collect())
}
