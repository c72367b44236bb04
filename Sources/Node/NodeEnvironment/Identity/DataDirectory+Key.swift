import Gossip
import Support

extension DataDirectory {
    /// Loads the node key, from its copy if the file is damaged, and creates it on first use.
    package func loadOrCreateKey() throws(CommandFailure) -> NodeKey {
        do {
            return try IdentityFiles(self).loadOrCreateKey()
        } catch let error as NodeKeyError {
            let status: CommandFailure.Status =
                switch error {
                case .cannotOpen: .noInput
                case .cannotWrite, .alreadyExists: .cannotCreate
                case .exposed: .noPermission
                case .notAFile, .unknownVersion, .malformed: .badData
                case .noMemory: .unavailable
                }
            throw CommandFailure(status, error.description)
        } catch {
            throw CommandFailure(.software, "\(error)")
        }
    }
}
