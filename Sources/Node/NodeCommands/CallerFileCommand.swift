/// A command that reads or writes the caller's files while it may have the store open. Under sudo it keeps root's access
/// to files, which all other commands give up when they enter the data directory.
package protocol CallerFileCommand {
    var needsCallerAccess: Bool { get }
}

extension CallerFileCommand {
    package var needsCallerAccess: Bool { true }
}
