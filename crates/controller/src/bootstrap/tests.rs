use chronik_runtime::socket::bind;

use super::*;
use crate::testing;

#[test]
fn a_single_node_grows_with_the_addresses_that_its_peers_advertise() {
    let any_port = ([127, 0, 0, 1], 0).into();
    let directories = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let listeners = [(); 2].map(|()| bind(any_port).unwrap());
    let at = |port| HostPort { host: "127.0.0.1".to_owned(), port };
    // Each node takes its own ports for those of the other.
    let configs = [0, 1].map(|own: u16| {
        let peer = |index: usize| config::Peer {
            id: index as i32 + 1,
            kafka: at(10 + own),
            wal: at(20 + own),
            raft: at(listeners[index].local_addr().unwrap().port()),
        };
        let cluster = Some(ClusterConfig::new(vec![peer(0), peer(1)], any_port, any_port));
        Config { node_id: i32::from(own) + 1, cluster, ..testing::config(directories[usize::from(own)].path()) }
    });
    let mut opened = configs.each_ref().map(testing::open_directory);
    opened[0].0.cluster_id = "of the single node".to_owned();
    let start = async |index: usize| {
        let ((identity, storage), config) = (&opened[index], &configs[index]);
        let cluster = config.cluster.as_ref().unwrap();
        bootstrap(storage, config, cluster, identity, index == 0, &Arc::default(), &listeners[index]).await.unwrap()
    };
    let grown = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
        tokio::select! {
            grown = start(0) => grown,
            _ = start(1) => panic!("the empty node has not waited for its admission"),
        }
    });
    let [mut config, _] = configs;
    grown.complete_peers(&mut config);
    let ports: Vec<_> = config.cluster.unwrap().peers.iter().map(|peer| (peer.kafka.port, peer.wal.port)).collect();
    assert_eq!(ports, [(10, 20), (11, 21)]);
}
