import OperatorAPI
import StatusReport
import Support

/// A response line of the admin API that reports progress or a failure.
package struct AdminEvent: Codable, Sendable {
    package var progress: WorkProgress?
    package var error: String?
    /// Accompanies `error`: the command's exit status, which is the same as without a running node.
    package var status: Int32?

    init(progress: WorkProgress) { self.progress = progress }

    init(_ error: any Error) {
        self.error = "\(error)"
        status = (error as? CommandFailure)?.status.exitStatus
    }

    package var failure: CommandFailure? {
        let category = CommandFailure.Status.allCases.first { $0.exitStatus == status }
        return error.map { CommandFailure(category ?? .inputOutput, $0) }
    }

    /// Returns a function that sends progress as lines.
    package static func writing(to sink: @escaping ProgressSink) -> @Sendable (WorkProgress) -> Void {
        { if let line = try? AdminProtocol.encode(AdminEvent(progress: $0)) { sink(line) } }
    }

    /// Returns a sink that passes on the progress in its lines.
    package static func reading(into report: @escaping @Sendable (WorkProgress) -> Void) -> ProgressSink {
        { if let progress = try? JSONStyle.plain.decode(Self.self, from: $0).progress { report(progress) } }
    }
}
