import ContainerdConfig
import Logging
import Support
import Workloads

extension ImageKeeper {
    /// Waits until the pod's sidecar reports that containerd can use the node, and takes the pause image from the report.
    /// Until then, containerd downloads each image itself, and keeping it would download it a second time.
    nonisolated func waitForContainerd(logger: Logger) async {
        guard let path = ContainerdReport.path else { return }
        // A sidecar that does not start must not cost the protection against an outage.
        let deadline = ContinuousClock.now + .seconds(60)
        var hasWarned = false
        while !Task.isCancelled {
            guard let report = try? await StateFile.onThread({ try ContainerdReport.read(path) }) else {
                if ContinuousClock.now >= deadline { return }
                try? await Task.sleep(for: .milliseconds(250))
                continue
            }
            if report.isInService != false {
                let usesDefault = report.problems.isEmpty && report.hidesSandboxImage != true
                return await setPauseImage(
                    report.sandboxImage.map { .named($0) } ?? (usesDefault ? .runtimeDefault : .unknown))
            }
            if !hasWarned {
                logger.warning("keep: paused until containerd can use this node: \(report.summary)")
            }
            hasWarned = true
            try? await Task.sleep(for: .seconds(1))
        }
    }
}
