#!/usr/bin/env bash
# Checks Python files with ruff, those outside Tests also with mypy, and shell files with shellcheck, and the GitHub
# workflow with actionlint. Files listed in lint-exempt.txt are left out. The tools are installed in .cache/lint.
# Also checks the links in the documentation.
# shellcheck source=common.sh
source "$(dirname "${BASH_SOURCE[0]}")/common.sh"
cd "$root" || exit

tools=$cache/lint
python_tools=(ruff==0.17.8 mypy==2.5.0)
actionlint=actionlint=1.7.12

install_tools() {
    need_packages "make lint" libffi8 libgmp10 python3
    local wanted
    wanted="${python_tools[*]} shellcheck $(python3 --version)"
    is_current "$tools" "$wanted" && return
    say "fetching ruff, mypy and shellcheck"
    python3 -m pip --version >/dev/null 2>&1 || need_packages "make lint" ca-certificates python3-pip
    rm -rf "$tools"
    mkdir -p "$tools"
    python3 -m pip install --quiet --only-binary :all: --target "$tools/python" "${python_tools[@]}" 2>"$tools/pip.log" ||
        fail "pip could not install: ${python_tools[*]}" "$(tail -n 1 "$tools/pip.log")"
    (cd "$tools" && { apt-get download -qq shellcheck || { apt-get update -qq && apt-get download -qq shellcheck; }; }) \
        >"$tools/apt.log" 2>&1 || fail "apt-get could not download shellcheck: $(tail -n 1 "$tools/apt.log")"
    dpkg -x "$tools"/shellcheck_*.deb "$tools/shellcheck"
    rm "$tools"/shellcheck_*.deb
    echo "$wanted" >"$tools/.stamp"
}

# Uses an installed actionlint, or else installs it with micromamba. Only CI fails if neither is available.
lint_workflows() {
    local program
    if ! program=$(command -v actionlint); then
        program=$tools/actionlint/bin/actionlint
        if ! is_current "$tools/actionlint" "$actionlint"; then
            if ! command -v micromamba >/dev/null; then
                say "The workflow was not checked: install actionlint or micromamba (https://mamba.readthedocs.io)."
                [ "${CI:-}" != true ]
                return
            fi
            say "fetching actionlint"
            rm -rf "$tools/actionlint"
            micromamba create --yes --quiet --prefix "$tools/actionlint" --channel conda-forge "$actionlint" \
                >"$tools/conda.log" 2>&1 || fail "micromamba could not install $actionlint: $(tail -n 1 "$tools/conda.log")"
            echo "$actionlint" >"$tools/actionlint/.stamp"
        fi
    fi
    "$program" -shellcheck "$tools/shellcheck/usr/bin/shellcheck" .github/workflows/*.yml
}

# scripts_of SUFFIX INTERPRETER: the files with that suffix, or whose first line names an interpreter that matches the
# regular expression, except those that are exempt.
scripts_of() {
    LC_ALL=C find . \( -name .git -o -name .cache -o -name '.build*' -o -path ./dist -o -path ./Tests/Corpus \) -prune -o \
        -type f \( -name "*.$1" -print -o \
        -exec awk -v pattern="^#!.*[/ ]$2( |\$)" '$0 ~ pattern { print FILENAME } { nextfile }' {} + \) |
        sed 's|^\./||' | { grep -vxFf scripts/lint-exempt.txt || true; } | sort
}

install_tools
mapfile -t python_files < <(scripts_of py 'python3?')
mapfile -t typed_files < <(printf '%s\n' "${python_files[@]}" | grep -v '^Tests/')
mapfile -t shell_files < <(scripts_of sh '(ba)?sh')

status=0
"$tools/python/bin/ruff" check --no-cache "${python_files[@]}" || status=1
PYTHONPATH=$tools/python python3 -m mypy --strict --follow-imports silent --scripts-are-modules \
    --cache-dir "$tools/mypy-cache" "${typed_files[@]}" || status=1
"$tools/shellcheck/usr/bin/shellcheck" --external-sources --source-path SCRIPTDIR "${shell_files[@]}" || status=1
lint_workflows || status=1
python3 scripts/check_links.py || status=1
exit "$status"
