import NodeRuntime

extension HostingFeature {
    package static let commands = [
        CommandEntry(UndeleteCommand.self, .content, 50),
        CommandEntry(PublishCommand.self, .content, 80),
        CommandEntry(ExportCommand.self, .content, 90),
        CommandEntry(ImportCommand.self, .content, 100),
        CommandEntry(InventoryCommand.self, .content, 110),
        CommandEntry(BackupCommand.self, .storage, 10),
        CommandEntry(RestoreCommand.self, .storage, 20),
        CommandEntry(RetentionCommand.self, .storage, 50),
        CommandEntry(BucketCommand.self, .storage, 60),
    ]
}
