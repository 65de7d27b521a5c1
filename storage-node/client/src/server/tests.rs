use super::*;
use crate::{endpoint::TargetArguments, wire};
use clap::{Args as _, Command, FromArgMatches as _};
use std::{
    io::{BufReader, Write as _},
    net::TcpListener,
    thread::{self, Builder},
};

#[test]
fn long_strings_are_copied_again_a_few_at_a_time() {
    let sizes = |lengths: &[Reply]| Vec::from_iter(cut_by_length(&[0_u8; 6], lengths).iter().map(|page| page.len()));
    let mut lengths = [500, 16, 0, 16, 1, 500].map(|mebibytes: i64| Reply::Integer(mebibytes << 20));
    lengths[2] = Reply::Error("WRONGTYPE".to_owned());
    assert_eq!(sizes(&lengths), [1, 3, 1, 1]);
    assert_eq!(sizes(&[]), [6]);
}

/// Echoes the first three commands of each pipeline. It refuses the others, as a node does whose deadline has come.
fn serve_slowly(listener: &TcpListener) {
    let (mut output, _) = listener.accept().expect("the client connects");
    let (mut input, mut replies) = (BufReader::new(output.try_clone().expect("a second handle")), Vec::new());
    while let Ok(request) = wire::decode(&mut input) {
        let word = request.items().last().expect("a command has a name").text();
        replies.push(match replies.len() {
            0..3 => format!("${}\r\n{word}\r\n", word.len()),
            _ => "-ERR shard is busy; the command was not executed, try again\r\n".to_owned(),
        });
        if input.buffer().is_empty() {
            output.write_all(std::mem::take(&mut replies).concat().as_bytes()).expect("the client reads");
        }
    }
}

#[test]
fn a_pipeline_that_never_fits_the_deadline_is_answered_group_by_group() {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let to = format!("--to={}", listener.local_addr().expect("it has an address"));
    let flags = TargetArguments::from_arg_matches(&TargetArguments::augment_args(Command::new("test")).get_matches_from(["test", &to]));
    thread::scope(|scope| {
        Builder::new().spawn_scoped(scope, || serve_slowly(&listener)).expect("a thread");
        let mut server = Server::connect(flags.expect("they are complete").target(1).expect("an address")).expect("it answers");
        let requests = Vec::from_iter((10..28).map(|number| Request::new("ECHO").text(number)));
        // Its eight pauses outlast the patience, and only the first 15 replies fit the budget.
        let replies = server.ask_each_within(&requests, 2, 30).expect("each try answers a group");
        assert_eq!(Vec::from_iter(replies.iter().filter_map(Reply::number)), Vec::from_iter(10..25));
        assert_eq!(replies[15..], [Reply::Skipped, Reply::Skipped, Reply::Skipped]);
        assert!(server.ask_each(&requests, 6).is_err_and(|error| error.to_string().contains("keeps failing")), "a group is never cut");
    });
}
