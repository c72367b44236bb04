import ArgumentParser
import ContainerdConfig
import NodeEnvironment
import NodeRuntime
import Support
import Workloads

extension KubernetesCommand {
    struct SharedOptions: ParsableArguments {
        @Option(
            help: ArgumentHelp("The volume that the sidecar shares with the node.", valueName: "directory"))
        var sharedDir = "/run/containerd-report"
    }

    struct Watch: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "watch-containerd",
            abstract: "Keep the nodes first in containerd's hosts.toml files.",
            discussion: """
                Runs until it is stopped. It repairs the files when they change, and reports problems to the node.

                EXAMPLE
                  edgenode kubernetes watch-containerd --mirror http://127.0.0.1:4890
                """)

        @OptionGroup var hosts: HostsOptions
        @OptionGroup var shared: SharedOptions
        @Option(
            help: ArgumentHelp("The directory of containerd's configuration file.", valueName: "directory"))
        var configDir = "/etc/containerd"
        @Option(help: ArgumentHelp("The CA of HTTPS mirrors other than loopback.", valueName: "file"))
        var ca: String?
        @Option(
            help: ArgumentHelp("Restore the files when this DaemonSet is uninstalled.", valueName: "name"))
        var daemonSet: String?

        func run() async throws {
            let settings = ContainerdWatcher.Settings(
                configDirectory: configDir, hostsDirectory: hosts.hostsDir, mirrors: try hosts.mirrors(),
                sharedDirectory: shared.sharedDir)
            let events = Signals.events()
            let watching = Task { [ca] in try await Self.watch(settings, ca: ca) }
            let stopping = Task {
                for await event in events where event == .stop { watching.cancel() }
            }
            defer { stopping.cancel() }
            let uninstall = daemonSet.map { UninstallWatcher(daemonSet: $0) }
            Task { await uninstall?.run() }
            try await watching.value
            guard await uninstall?.isUninstalled() == true else { return }
            let failures = try ContainerdWatcher(settings, ca: { nil }, log: Terminal.show).restore()
            guard failures.isEmpty else {
                throw CommandFailure(.incomplete, failures.joined(separator: "\n"))
            }
        }

        /// Returns when the task is cancelled. This process does nothing else, so the watcher may block its thread.
        private static func watch(_ settings: ContainerdWatcher.Settings, ca: String?) async throws {
            let watcher = ContainerdWatcher(
                settings, ca: { try ca.map(Configure.certificates) }, log: Terminal.show)
            var schedule = PassSchedule<[String: FileWatcher.Mark]>(start: .now)
            while !Task.isCancelled {
                let marks = FileWatcher.marks(of: watcher.watchedPaths)
                if schedule.isDue(marks, retries: watcher.hasPostponedWork, at: .now) {
                    guard !watcher.hasLostMount else {
                        throw CommandFailure(
                            .unavailable,
                            "\(settings.hostsDirectory) was replaced; restarting to mount it again")
                    }
                    watcher.pass()
                }
                watcher.renewReport()
                try? await Task.sleep(for: .milliseconds(500))
            }
        }
    }

    struct Check: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "check-containerd",
            abstract: "Fail until watch-containerd has found that containerd can use the node.",
            discussion: """
                This is the sidecar's startup probe. Problems that appear later do not make it fail.

                EXAMPLE
                  edgenode kubernetes check-containerd
                """)

        @OptionGroup var shared: SharedOptions

        func run() throws {
            guard let report = try? ContainerdReport.read(ContainerdWatcher.reportFile(in: shared.sharedDir))
            else {
                throw CommandFailure(.unavailable, "containerd's configuration has not been checked yet")
            }
            guard report.isInService == true else {
                throw CommandFailure(.unavailable, "containerd cannot use this node: \(report.summary)")
            }
        }
    }
}
