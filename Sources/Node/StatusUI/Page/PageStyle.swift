extension Page {
    /// The style sheet. Text has a contrast ratio of at least 4.5 in both color schemes.
    static let style = """
        :root{color-scheme:light dark;--text:#1c2024;--soft:#57606a;--back:#f6f7f9;--card:#fff;--edge:#d5d9de;--link:#0b5cad;\
        --good:#176b2c;--bad:#a01515;--served:#8fb7e3;--line:#b4490f;--warn:#7a4b00}
        @media(prefers-color-scheme:dark){:root{--text:#e4e7ea;--soft:#a3acb5;--back:#111417;--card:#1a1e23;--edge:#343a41;\
        --link:#8ab8f0;--good:#7ccf8f;--bad:#ff9d94;--served:#3f6ea3;--line:#f0985c;--warn:#f2c063}}
        *{box-sizing:border-box}
        body{font:16px/1.5 system-ui,sans-serif;max-width:80rem;margin:0 auto;padding:1rem;color:var(--text);background:var(--back)}
        h1{font-size:1.5rem;margin:.5rem 0 0;overflow-wrap:anywhere}h2{font-size:1.05rem;margin:0 0 .5rem}h3{font-size:.95rem;margin:.3rem 0}
        small,.soft,th{color:var(--soft);font-weight:normal}a{color:var(--link)}p{margin:.3rem 0}
        .state{font-size:1.15rem;font-weight:600}.warn{color:var(--warn)}.busy{color:var(--link)}.good{color:var(--good)}.bad{color:var(--bad);overflow-wrap:anywhere}
        nav{display:flex;flex-wrap:wrap;gap:0 1.2rem}nav>:last-child{margin-left:auto}
        .banner,.tag{background:color-mix(in srgb,currentColor 9%,var(--card))}.banner a,.tag a{color:inherit}
        .banner{overflow-wrap:anywhere;border-left:.35rem solid;border-radius:.3rem;padding:.4rem .8rem;margin-top:.6rem}
        .tag{display:inline-block;border-radius:.7rem;padding:0 .55rem;white-space:nowrap}
        .bar{display:flex;gap:2px;height:.6rem;margin:.5rem 0}.bar i{background:currentColor;border-radius:.2rem;min-width:3px}
        .chart{display:grid;grid-template-columns:auto 1fr;gap:0 .4rem;margin:.5rem 0;font-size:.75rem;color:var(--soft)}
        .x,.y{display:flex;justify-content:space-between}.x{grid-column:2}.y{flex-direction:column;text-align:right;line-height:1}
        .sorted{width:100%}.sorted tr+tr{border-top:1px solid var(--edge)}th a{color:inherit}.wide+.wide{margin-top:1rem}
        [aria-sort=ascending] a::after{content:" ↑"}[aria-sort=descending] a::after{content:" ↓"}
        .halves{display:grid;grid-template-columns:repeat(auto-fit,minmax(min(100%,25rem),1fr));gap:1rem}.halves>*{min-width:0}
        .cards{display:grid;grid-template-columns:repeat(auto-fit,minmax(min(100%,15.5rem),1fr));gap:1rem;margin-top:1rem}
        section,article{background:var(--card);border:1px solid var(--edge);border-radius:.5rem;padding:1rem;min-width:0}
        section{margin-top:1rem}
        .part{font-size:1.3rem;margin:1.5rem 0 0}.big{font-size:1.6rem;line-height:1.2}
        svg{display:block;width:100%;height:6rem;border:solid var(--soft);border-width:0 0 1px 1px}.all{fill:transparent}g:hover .all{fill:var(--edge)}
        .served{fill:var(--served)}.line{fill:var(--line)}
        .key{display:inline-block;width:.8em;height:.8em;border-radius:.15em;margin-right:.3em}
        .key.served{background:var(--served)}.key.line{background:var(--line)}
        .wide{overflow-x:auto}table{border-collapse:collapse;font-size:.95rem}
        td,th{padding:.2rem .9rem .2rem 0;text-align:left;vertical-align:top;white-space:nowrap}
        td:last-child,th:last-child{padding-right:0}td.long{white-space:normal;min-width:10rem;overflow-wrap:anywhere}
        article td,article th{padding-right:.5rem;font-size:.9rem}article td:first-child{white-space:normal}
        dl{display:grid;grid-template-columns:auto 1fr;gap:0 1rem;margin:0}dt{color:var(--soft)}dd{margin:0;overflow-wrap:anywhere}
        .filter{display:flex;flex-wrap:wrap;gap:.5rem;align-items:center;margin-bottom:.6rem}
        @media(max-width:40rem){section :is(table,thead,tbody){display:block}\
        section tr{display:flex;flex-wrap:wrap;gap:.1rem .8rem;padding:.4rem 0}section :is(td,th){padding:0;font-size:.875rem}\
        section td{white-space:normal;overflow-wrap:anywhere}section td:first-child{width:100%;font-weight:600}\
        section td+td::before{content:attr(data-head) " ";color:var(--soft)}section td:empty,section table:not(.sorted) thead{display:none}\
        .sorted thead tr::before{content:"Sort by";font-size:.875rem}.sorted:not(:has(tr:nth-child(6))) thead{display:none}}
        code{display:block;white-space:pre-wrap;overflow-wrap:anywhere;user-select:all;background:var(--back);border:1px solid \
        var(--edge);border-radius:.3rem;padding:.4rem .6rem;margin:.2rem 0 .6rem}
        input,select,button{font:inherit;padding:.4rem .6rem;border:1px solid var(--soft);border-radius:.3rem;color:var(--text);\
        background:var(--card);max-width:100%}
        meter{width:100%;height:1rem}.foot{margin:1rem 0}.foot a{margin-right:1rem}
        """
}
