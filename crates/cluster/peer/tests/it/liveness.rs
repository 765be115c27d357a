//! Reports about members whose process is gone.

use crate::util::Node;

#[tokio::test]
async fn only_a_member_whose_port_refuses_is_reported_as_down() {
    let (one, two) = (Node::start(1).await, Node::start(2).await);
    one.add_peer(&two);
    one.connected(&two).await;
    one.network.cut();
    let lost = one
        .raft
        .until("the loss", |received| !received.unreachable.is_empty());
    lost.await;
    one.connected(&two).await;
    assert_eq!(one.raft.now().down, []);

    let id = two.id;
    drop(two);
    let received = one.raft.until("the report", |received| !received.down.is_empty());
    assert_eq!(received.await.down[0], id);
}
