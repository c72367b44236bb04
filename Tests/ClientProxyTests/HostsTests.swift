import Testing

@testable import ClientProxy

@Suite struct HostsEntriesTests {
    @Test(arguments: [
        "", "127.0.0.1 localhost", "127.0.0.1 localhost\r\n\n# comment\n", "10.0.0.1 hq # edgenode\n",
    ])
    func removingTheEntriesRestoresTheFile(original: String) {
        let addresses = ["registry.example": ["192.0.2.1", "2001:db8::1"], "hq.example": ["192.0.2.2"]]
        let changed = HostsEntries(parsing: HostsEntries(parsing: Array(original.utf8)).text(with: addresses))
        #expect(changed.own == addresses)
        #expect(changed.text(with: [:]) == Array(original.utf8))
    }

    @Test(arguments: [
        ("192.0.2.1\ta.test\t# kept by edgenode-hosts.service\n", ""),
        ("192.0.2.1 a.test # kept by edgenode-hosts.service\r\n", ""),
        ("  192.0.2.1   A.test#kept\tby  edgenode-hosts.service  \n", ""),
        ("192.0.2.1 a.test # kept by edgenode-hosts.service, @60\n", ""),
        ("192.0.2.1 removed.test # kept by edgenode-hosts.service\n", ""),
        ("192.0.2.1 a.test b.test # kept by edgenode-hosts.service\n", ""),
        ("192.0.2.1 git.test a.test # kept by edgenode-hosts.service\n", "192.0.2.1 git.test\n"),
        ("192.0.2.1 a.test\n", "192.0.2.1 a.test\n"),
        ("192.0.2.1 a.test # from DNS # edgenode\n", "192.0.2.1 a.test # from DNS # edgenode\n"),
        ("# kept by edgenode-hosts.service\n", "# kept by edgenode-hosts.service\n"),
    ])
    func removesReformattedLines(line: String, rest: String) {
        let (first, last) = ("127.0.0.1 localhost\n", "10.0.0.9\tprinter\n")
        let entries = HostsEntries(
            parsing: Array((first + line + last).utf8), registries: ["a.test", "b.test"])
        #expect(String(decoding: entries.text(with: [:]), as: UTF8.self) == first + rest + last)
    }

    @Test func keepsAReformattedLineThatIsRightAndAppendsOthers() {
        let text = "192.0.2.1\ta.test\t# kept by edgenode-hosts.service\n10.0.0.9\tprinter\n"
        let changed = HostsEntries(parsing: Array(text.utf8)).text(with: [
            "a.test": ["192.0.2.1"], "b.test": ["192.0.2.2"],
        ])
        #expect(changed == Array((text + "192.0.2.2 b.test # kept by edgenode-hosts.service\n").utf8))
    }

    @Test func namesOfOtherLinesAreTheUsers() {
        let text = "10.0.0.1\tRegistry.Example alias # other.example\n#10.0.0.2 off.example\n"
        #expect(HostsEntries(parsing: Array(text.utf8)).otherNames == ["registry.example", "alias"])
    }
}

@Suite struct CurrentAddressesTests {
    @Test(arguments: [
        ("nameserver 192.168.1.1\n", false), ("nameserver 127.0.0.53\n", false),
        ("#nameserver 127.0.0.1\n", false),
        ("search example\nnameserver\t127.0.0.1\n", true), ("nameserver ::1", true),
    ])
    func recognizesALocalServer(text: String, isLocal: Bool) {
        #expect(CurrentAddresses.usesLocalServer(text) == isLocal)
    }

    @Test func onlyAnAnswerOfTheDNSRemovesAnEntry() {
        func answer(_ reply: String) -> CurrentAddresses.Answer {
            CurrentAddresses.answer(inReply: Array(reply.utf8))
        }
        #expect(answer(#"{"error":"io.systemd.Resolve.DNSError","parameters":{"rcode":3}}"#) == .none)
        #expect(answer(#"{"error":"io.systemd.Resolve.DNSError","parameters":{"rcode":2}}"#) == .failed)
        #expect(answer(#"{"error":"io.systemd.Resolve.QueryTimedOut","parameters":{}}"#) == .failed)
        #expect(answer("{") == .failed)
    }
}

@Suite struct DockerCommandsTests {
    @Test(arguments: [
        ("pull -q app", true), ("--context default image pull app", true), ("run --rm app exec", true),
        ("compose -f a.yaml up -d", true), ("ps", false), ("push app", false), ("login ghcr.io", false),
        ("exec app npm run build", false),
    ])
    func recognizesCommandsThatMayPull(line: String, mayPull: Bool) {
        #expect(DockerCommands.mayPull("docker", line.split(separator: " ").map(String.init)) == mayPull)
    }

    @Test func findsTheRegistriesInTheArguments() {
        #expect(
            DockerCommands.hosts(in: ["pull", "a.test:5000/app:1", "b.test/x/y"]) == ["a.test", "b.test"])
    }
}
