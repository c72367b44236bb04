import Logging
import NodeConfig
import NodeEnvironment
import NodeLogging
import Support

extension FileAuditLog {
    /// Opens the configured audit log. Returns nil if none is configured.
    package static func open(
        _ configuration: NodeConfiguration, _ folder: DataDirectory, logger: Logger
    ) throws(CommandFailure) -> FileAuditLog? {
        guard let path = folder.auditFile(configuration.audit) else { return nil }
        func log(mayWait: Bool) throws(RotatingFileError) -> FileAuditLog {
            try FileAuditLog(
                path: path, maximum: configuration.audit.maxSize, keep: configuration.audit.keep,
                mayWait: mayWait, logger: logger)
        }
        do throws(RotatingFileError) { return try log(mayWait: false) } catch {
            // A disk fault must not keep the node from serving its cached content.
            if folder.isDiskAtFault(error.code), let log = try? log(mayWait: true) { return log }
            throw CommandFailure(.cannotCreate, "audit.file: \(error)")
        }
    }
}
