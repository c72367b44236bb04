import ArgumentParser

@testable import EdgeNode
@testable import NodeCommands
@testable import NodeRuntime

/// The commands of the edgenode program. Reading it installs the program's features, which `EdgeNodeCommand` needs.
let programCommands: [any ParsableCommand.Type] = {
    Features.install(Program.features)
    return CommandIndex.groups.flatMap { $0.entries.map(\.command) }
}()
