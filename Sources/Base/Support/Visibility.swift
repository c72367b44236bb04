/// Who may read the content. It is public only after it was fetched anonymously, and private otherwise.
public enum Visibility: Int, Sendable, CaseIterable {
    case `private` = 0
    case `public` = 1
}
