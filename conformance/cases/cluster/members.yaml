# Membership. Sources: [rpc.proto, service Cluster]; https://etcd.io/docs/v3.6/op-guide/runtime-configuration/.
area: cluster
level: "3.4"
cases:
  - name: member-list
    doc: MemberList names every member with id, name, peer and client URLs [rpc.proto, Member]
    steps:
      - {call: Maintenance/Status, save: {member: header.member_id, leader: leader}}
      - call: Cluster/MemberList
        response:
          header: {cluster_id: {$gt: 0}}
          members:
            $has: {ID: $member, name: {$ne: ""}, isLearner: null}
            $each: {ID: {$gt: 0}, peerURLs: {$count: {$ge: 1}}, clientURLs: {$count: {$ge: 1}}}
      - {call: Cluster/MemberList, response: {members: {$has: {ID: $leader}}}}

  - name: member-list-linearizable
    doc: A linearizable list names the same members as a serializable one [rpc.proto, MemberListRequest.linearizable]
    level: "3.5"
    steps:
      - {call: Cluster/MemberList, save: {first: members.0.ID}}
      - {call: Cluster/MemberList, request: {linearizable: true}, response: {members: {$has: {ID: $first}}}}

  - name: member-list-has-no-revision
    doc: The headers of membership responses have no revision [etcd ClusterServer.header]
    steps:
      - {call: Cluster/MemberList, response: {header: {revision: 0, cluster_id: {$gt: 0}, member_id: {$gt: 0}, raft_term: {$gt: 0}}}}

  - name: add-and-remove-learner
    doc: A learner can be added without a vote and removed again [rpc.proto, Cluster.MemberAdd; https://etcd.io/docs/v3.6/learning/design-learner/]
    needs: fresh
    steps:
      # New members count as healthy only after some seconds.
      - call: Cluster/MemberAdd
        eventually: 15000
        request: {peerURLs: ["http://127.0.0.1:1"], isLearner: true}
        response:
          member: {ID: {$gt: 0}, name: "", peerURLs: ["http://127.0.0.1:1"], isLearner: true, clientURLs: null}
          members: {$count: $endpoints+1}
        save: {learner: member.ID}
      # The list is linearizable, because a follower may learn of a change slightly later.
      - {call: Cluster/MemberList, request: {linearizable: true}, response: {members: {$has: {ID: $learner, isLearner: true, name: ""}, $count: $endpoints+1}}}
      - {call: KV/Put, request: {key: a}, response: {header: {revision: {$gt: 1}}}}
      - {call: Cluster/MemberRemove, request: {ID: $learner}, response: {members: {$count: $endpoints}}}
      - {call: Cluster/MemberList, request: {linearizable: true}, response: {members: {$count: $endpoints}}}

  - name: add-existing-peer-url
    doc: ErrGRPCPeerURLExist, FAILED_PRECONDITION "Peer URLs already exists" [rpctypes]
    needs: fresh
    steps:
      - {call: Cluster/MemberList, save: {url: members.0.peerURLs.0}}
      - call: Cluster/MemberAdd
        request: {peerURLs: [$url], isLearner: true}
        eventually: 15000
        error: {code: FAILED_PRECONDITION, message: "etcdserver: Peer URLs already exists"}

  - name: too-many-learners
    doc: ErrGRPCTooManyLearners, FAILED_PRECONDITION, for a second learner [rpctypes; --max-learners]
    needs: fresh
    steps:
      - {call: Cluster/MemberAdd, eventually: 15000, request: {peerURLs: ["http://127.0.0.1:1"], isLearner: true}}
      - call: Cluster/MemberAdd
        request: {peerURLs: ["http://127.0.0.1:3"], isLearner: true}
        eventually: 15000
        error: {code: FAILED_PRECONDITION, message: "etcdserver: too many learner members in cluster"}

  - name: learner-not-ready
    doc: ErrGRPCLearnerNotReady, FAILED_PRECONDITION, for a learner that lags too far [rpctypes; kubeadm relies on the text]
    needs: fresh
    steps:
      - {call: Cluster/MemberAdd, eventually: 15000, request: {peerURLs: ["http://127.0.0.1:1"], isLearner: true}, save: {learner: member.ID}}
      - call: Cluster/MemberPromote
        request: {ID: $learner}
        eventually: 15000
        error: {code: FAILED_PRECONDITION, message: "etcdserver: can only promote a learner member which is in sync with leader"}

  - name: not-enough-started-members
    doc: ErrGRPCMemberNotEnoughStarted, FAILED_PRECONDITION, if the started members would be no majority after the change [rpctypes; --strict-reconfig-check]
    needs: [fresh, single]
    steps:
      - {call: Cluster/MemberAdd, request: {peerURLs: ["http://127.0.0.1:1"]}, response: {members: {$count: 2}}, save: {second: member.ID}}
      - call: Cluster/MemberAdd
        request: {peerURLs: ["http://127.0.0.1:3"]}
        eventually: 15000
        error: {code: {$in: [FAILED_PRECONDITION, UNKNOWN]}, message: "etcdserver: re-configuration failed due to not enough started members"}

  - name: update-learner-urls
    doc: MemberUpdate changes the peer URLs of a member [rpc.proto, Cluster.MemberUpdate]
    needs: fresh
    steps:
      - {call: Cluster/MemberAdd, eventually: 15000, request: {peerURLs: ["http://127.0.0.1:1"], isLearner: true}, save: {learner: member.ID}}
      # The first attempt may time out while the server tries to reach the learner.
      - {call: Cluster/MemberUpdate, eventually: 30000, request: {ID: $learner, peerURLs: ["http://127.0.0.1:5"]}, response: {members: {$has: {ID: $learner, peerURLs: ["http://127.0.0.1:5"]}}}}
      - {call: Cluster/MemberList, request: {linearizable: true}, response: {members: {$has: {ID: $learner, peerURLs: ["http://127.0.0.1:5"]}}}}

  - name: leader-on-one-member
    doc: Status names the same leader and term on every member [rpc.proto, StatusResponse.leader]
    steps:
      - {call: Maintenance/Status, save: {leader: leader, term: raftTerm}}
      - {call: Maintenance/Status, endpoint: other, response: {leader: $leader, raftTerm: $term}}
