import CLinux
import Support

extension OpenFile {
    /// Creates an anonymous in-memory file, which counts toward the process's memory.
    /// - Returns: nil if the process is out of descriptors or memory.
    package static func inMemory(named name: String) -> OpenFile? {
        let descriptor = linux_memory_file(name)
        return descriptor >= 0 ? OpenFile(owning: descriptor) : nil
    }
}
