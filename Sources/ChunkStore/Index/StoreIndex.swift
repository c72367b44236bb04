/// The open index database: its read connections, its single writer and its backup, the catalog.
package final class StoreIndex: Sendable {
    package let readers: ReaderPool
    package let writer: IndexWriter
    let catalog: CatalogUpdater
    /// The files of the index and the auxiliary databases.
    package let databases: DatabaseFiles
    private let layout: StoreLayout

    init(
        readers: ReaderPool, writer: IndexWriter, catalog: CatalogUpdater, databases: DatabaseFiles,
        layout: StoreLayout
    ) {
        self.readers = readers
        self.writer = writer
        self.catalog = catalog
        self.databases = databases
        self.layout = layout
    }

    /// Set while the index is suspect: the reason why a corrupt or outdated index cannot be rebuilt now.
    /// Until it is rebuilt, its results are served but are neither cached nor acted on. Nil if the index is
    /// trusted.
    var suspectReason: StoreError? { databases.suspectReason(of: layout.index) }
}
