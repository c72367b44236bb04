import NodeRuntime

extension HostingFeature {
    package static let commands = [
        CommandEntry(PublishCommand.self, .hosting),
        CommandEntry(UndeleteCommand.self, .hosting),
        CommandEntry(RetentionCommand.self, .hosting),
        CommandEntry(BucketCommand.self, .hosting),
        CommandEntry(BackupCommand.self, .hosting),
        CommandEntry(RestoreCommand.self, .hosting),
        CommandEntry(ExportCommand.self, .hosting),
        CommandEntry(ImportCommand.self, .hosting),
        CommandEntry(InventoryCommand.self, .hosting),
    ]
}
