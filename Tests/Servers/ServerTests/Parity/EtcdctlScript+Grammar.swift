/// Scripts for the ways to write a command. `PORT` stands for the server's client port, and `NOBODY` for an endpoint
/// at which nothing listens.
extension EtcdctlScript {
    static let grammar = [names, flags, endpoints, concurrency]

    private static let names = EtcdctlScript(
        "short names",
        lines: [
            "p a 1", "pu a 2", "g a", "compact 2", "co 3", "comp 3", "mem list", "me l", "endpoint stat", "en he",
            "en ha", "alarm dis", "al l", "au s", "r a r", "u a u:p", "user grant u r", "role grant r read /a",
            "ro ge r", "us ge u", "role rev r /a", "user rev u r", "u d u", "r d r", "le l", "lea t 12", "def", "mo 1",
            "sn sa FOLDER/s", "l", "m", "d a", "dele a", "doc", "get a -w json",
        ])

    private static let flags = EtcdctlScript(
        "flags",
        (0..<10).map { EtcdctlStep("put k\($0) \($0)") }
            + [
                "-w json get k1", "--write-out=fields get k1", "get -wjson k1", "get -w=json k1",
                "get k1 -w fields -w json",
                "--hex get k1", "--hex=true get k1 --hex=F", "get k --prefix=1 --keys-only=T",
                "get k --prefix --prefix=false",
                "--limit 2 get k --prefix", "--prefix=true get k --limit=1 --limit 3", "get k --prefix true",
                "get k --prefix=yes", "get k --prefix=", "get k --prefix --limit 0x2", "get k --prefix --limit 010",
                "get k --prefix --limit +2", "get k --prefix --limit -1", "get k1 --rev -1",

                "get k --limit", "get k --limit=", "get k --limit x", "get k -w", "get k1 -w ''", "get k1 --order=",
                "get k1 --sort-by ''", "get k1 --consistency=", "get k --pre", "get k -prefix", "get k -x", "get k -A",
                "get k -n a", "get ---k", "get k --=x", "get k1 k3 k5", "get -", "get pods", "get help", "get -- --hex",
                "get -- k1 k3", "get k1 --", "put k -5", "put k -- -5", "put -- k --", "get k", "put k '' --prev-kv=t",
                "put k v --lease=", "put k v --lease 99999999999999999", "put k v --lease -1", "put k v extra",
                "get k1 --password -w", "get k1 --keepalive-time 0", "get k1 --keepalive-time 1h2.5m",
                "get k1 --keepalive-time 5", "get k1 --insecure-skip-tls-verify", "get k1 --insecure-transport",
                "lease grant 99999999999999999999", "lease grant -5", "lease --keys=true timetolive 12",
                "lease -w json timetolive 12", "lease list extra", "lease --bad list", "member list extra",
                "member remove 99999999999999999", "member remove -- -1", "member list --hex -w json",
                "member list --hex -w fields", "member add", "member add a", "member add a b --peer-urls x",
                "member update 1", "member promote", "endpoint --cluster health", "endpoint health --cluster true",
                "endpoint status extra", "endpoint hashkv -w table", "endpoint hashkv -w fields",
                "endpoint health -w protobuf", "user add a --new-user-password -x", "user add b --no-password=true",
                "user add c --interactive=false", "user get a --detail=false", "user add root:p", "role add root",
                "role get root", "role grant-permission root READ -- -k", "role get root -w json", "auth status extra",
                "compaction -- -1", "compaction 99999999999999999999", "compaction 3 --physical=false",
            ].map { EtcdctlStep($0, input: "word\n") }
            + [
                EtcdctlStep("txn -i", input: "\nput t -- -1\nget t --prefix=true --limit 0x1\n\n\n"),
                EtcdctlStep("txn -iwjson", input: "\nget t\n\n\n"), EtcdctlStep("txn -i=false", input: "\nget t\n\n\n"),
                EtcdctlStep("t", input: "\nget k1 k3 k5\ndel t --prev-kv=1\n\n\n"),
            ])

    private static let endpoints = EtcdctlScript(
        "endpoints",
        lines: [
            ":PORT", "http://:PORT", "[127.0.0.1]:PORT", "http://[127.0.0.1]:PORT", "[localhost]:PORT", "0.0.0.0:PORT",
            "[::]:PORT",
            "http://127.0.0.1:PORT/", "http://127.0.0.1:PORT/v3?x", "HTTP://localhost:PORT",
            "http://a:b@localhost:PORT",
            #""localhost:PORT","127.0.0.1:PORT""#,
        ].map { "endpoint hashkv --endpoints \($0)" } + [
            "--endpoints NOBODY endpoint health --command-timeout 3s",
            "--endpoints NOBODY endpoint status --command-timeout 3s", "--endpoints NOBODY put a b",
        ])

    private static let concurrency = EtcdctlScript(
        "lock and watch",
        lines: [
            "lock a echo held", "lo a --ttl 30 -- echo -n held", "lock --ttl=0 a true", "lock", "el a", "elect a b -l",
            "elect a b -l=true", "get a --prefix", "put w 1", "put w 2", "compaction 9", "w w --rev 2",
            "watch w x --prefix",
        ])
}
