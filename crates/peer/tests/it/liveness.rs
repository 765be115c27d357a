//! Reports about members whose process is gone.

use crate::util::Node;

#[tokio::test]
async fn only_a_member_whose_port_refuses_is_reported_as_down() {
    // Its end closes all sockets of the member, as the end of a process does.
    let process = tokio::runtime::Runtime::new().unwrap();
    let (one, two) = (Node::start(1).await, process.spawn(Node::start(2)).await.unwrap());
    one.add_peer(&two);
    one.connected(&two).await;
    one.network.cut();
    let lost = one
        .raft
        .until("the loss", |received| !received.unreachable.is_empty());
    lost.await;
    one.connected(&two).await;
    assert_eq!(one.raft.now().down, []);

    process.shutdown_background();
    let received = one.raft.until("the report", |received| !received.down.is_empty());
    assert_eq!(received.await.down[0], two.id);
}
