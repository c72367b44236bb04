import Glibc

extension FileError {
    /// Whether the disk cannot read the data back, as with a bad sector. This is treated as corruption.
    var isDamage: Bool { code == EIO }
}
