import Testing

@testable import MachineClients

@Suite struct ServiceEnvironmentTests {
    @Test func parsesTheVariablesThatSystemctlShows() {
        let variables = ServiceEnvironment.parse(words: #"A=1 "NO_PROXY=a, b" "C=x\"y\$z""# + "\n")
        #expect(variables == ["A": "1", "NO_PROXY": "a, b", "C": #"x"y$z"#])
    }

    @Test func parsesAnEnvironmentFile() {
        let text = "# A=0\nA=1\n B = 'x y'\nC=\"a,\\\nb\"\n;D=1\nE=$'p;q'\nA=2"
        #expect(ServiceEnvironment.parse(file: text) == ["A": "2", "B": "x y", "C": "a,b", "E": "p;q"])
    }

    @Test func writesAFileThatReadsBack() {
        let variables = ["A": #"http://u:p"a$s\s`'@proxy"#, "B": ""]
        #expect(ServiceEnvironment.parse(file: ServiceEnvironment.file(with: variables)) == variables)
    }
}

@Suite struct DockerEnvironmentTests {
    @Test func daemonSettingsOverrideVariables() {
        let settings = JSONText(Array(#"{"proxies": {"https-proxy": "http://file:3128"}}"#.utf8))
        let variables = ["HTTPS_PROXY": "http://variable:3128", "NO_PROXY": "", "no_proxy": "lower.example"]
        let environment = DockerEnvironment(variables: variables, settings: settings)
        #expect(environment.httpsProxy == "http://file:3128")
        #expect(environment.noProxy == "lower.example")
    }

    @Test func theProxyNeverUsesItself() {
        #expect(
            DockerEnvironment(variables: ["HTTPS_PROXY": "127.0.0.1:4899"], settings: nil).httpsProxy == "")
    }

    @Test func exceptionsStayOnlyForPlainHTTP() {
        var variables = ["NO_PROXY": ".corp.example, 10.0.0.0/8"]
        let insecure = ["old.corp.example:5000", "other.example", "10.1.0.0/16"]
        #expect(
            DockerEnvironment(variables: variables, settings: nil).newNoProxy(insecureRegistries: insecure)
                == "localhost")
        variables["HTTP_PROXY"] = "http://proxy:3128"
        #expect(
            DockerEnvironment(variables: variables, settings: nil).newNoProxy(insecureRegistries: insecure)
                == "localhost,.corp.example:80,10.0.0.0/8,old.corp.example:5000")
    }
}
