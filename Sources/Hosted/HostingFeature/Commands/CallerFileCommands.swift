import Glibc
import NodeCommands
import NodeConfig

extension ImportCommand: CallerFileCommand {}
extension ExportCommand: CallerFileCommand {}
extension InventoryCommand: CallerFileCommand {}
extension RestoreCommand: CallerFileCommand {}

extension BackupCommand: CallerFileCommand {
    /// False for a directory of the node's user, which must stay usable for that user's own backups.
    var needsCallerAccess: Bool {
        var (backup, data) = (stat(), stat())
        guard let directory = ConfigurationFile.salvage(options.config)?.node.dataDirectory,
            stat(path, &backup) == 0, stat(directory, &data) == 0
        else { return true }
        return backup.st_uid != data.st_uid
    }
}
