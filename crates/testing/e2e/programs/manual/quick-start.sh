# shellcheck shell=bash
# scripts/cluster runs unchanged. Only the build is replaced, with the programs under test.
export HOME=$PWD
unset QUORATE_CACHE CARGO_TARGET_DIR
mkdir -p .cache/quorate/target/quick
ln -s "$PWD"/bin/* .cache/quorate/target/quick

# The reader's clone.
mkdir quorate
cp -r "$REPOSITORY"/{scripts,config} quorate
echo 'prepare_build() { :; }; run_cargo() { :; }' >>quorate/scripts/lib/prepare
cd quorate || exit
