use super::*;
use strata_base::Hlc;

const SHARD: ShardId = ShardId(1);

fn committed(index: u64) -> Feed {
    Feed::Committed { shard: SHARD, entries: vec![Entry { index, term: 1, hlc: Hlc::ZERO, payload: vec![0; 10_000].into() }] }
}

/// A loop sends one mail for each item, and the archiver reads them all at once. Returns the version of the state that it gets, and its feed.
fn read(feed_bytes_max: usize, feed: Vec<Feed>) -> (u64, Vec<String>) {
    let (mut post, mut mailbox) = (Post::default(), Mailbox::default());
    for (version, item) in (1..).zip(feed) {
        let mut status = LoopStatus::default();
        status.node_version = version;
        post.feed(item, usize::MAX);
        post.publish_state();
        let mail = post.take([MachineId::Archiver].into_iter(), &Published::Loop(Arc::new(status)), &Account::default(), feed_bytes_max);
        mail.into_iter().for_each(|(_, mail)| mailbox.put(mail));
    }
    let Some((Published::Loop(status), messages)) = mailbox.into_mail().next().map(Mail::open) else { panic!("a loop has sent mail") };
    let name = |message| match message {
        Message::Feed(Feed::Committed { entries, .. }) => format!("entry {}", entries[0].index),
        Message::Feed(Feed::Follow(_)) => "follow".to_owned(),
        Message::Feed(Feed::Skipped { last, bytes, .. }) => format!("{} kB up to {}", bytes / 1_000, last.index),
        _ => panic!("nothing else was sent"),
    };
    (status.node_version, messages.into_iter().map(name).collect())
}

#[test]
fn a_mailbox_keeps_the_last_state_and_all_messages_in_order() {
    let (version, feed) = read(25_000, vec![committed(1), committed(2), Feed::Follow(SHARD)]);
    assert_eq!((version, feed.join(", ").as_str()), (3, "entry 1, entry 2, follow"));
}

#[test]
fn a_full_mailbox_keeps_the_last_index_and_the_size_of_each_terms_entries() {
    let (_, feed) = read(15_000, vec![committed(1), Feed::Follow(SHARD), committed(2), committed(3), committed(4), committed(5)]);
    assert_eq!(feed, ["10 kB up to 1", "follow", "30 kB up to 4", "entry 5"]);
}

#[test]
fn entries_wait_for_the_tick_or_for_a_message_that_cannot() {
    let mut post = Post::default();
    post.feed(committed(1), usize::MAX);
    assert!(!post.is_due());
    post.feed(Feed::Follow(SHARD), usize::MAX);
    let mail = post.take([MachineId::Control, MachineId::Archiver].into_iter(), &Published::Loop(Arc::default()), &Account::default(), 0);
    assert_eq!(mail.iter().map(|(to, mail)| (*to, mail.messages.len())).collect::<Vec<_>>(), [(MachineId::Archiver, 2)]);
}

#[test]
fn many_entries_leave_before_the_tick_and_count_while_a_mailbox_keeps_them() {
    let (mut post, mut mailbox, memory) = (Post::default(), Mailbox::default(), Account::default());
    let counted_entries = [1, 2, 3, 4, 5, 6].map(|index| {
        post.feed(committed(index), 15_000);
        let mail = post.take([MachineId::Archiver].into_iter(), &Published::Loop(Arc::default()), &memory, 50_000);
        mail.into_iter().for_each(|(_, mail)| mailbox.put(mail));
        memory.usage().bytes[Purpose::Transfers as usize] / 10_000
    });
    assert_eq!(counted_entries, [0, 2, 2, 4, 4, 0]);
}
