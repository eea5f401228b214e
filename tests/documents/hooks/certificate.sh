# shellcheck shell=bash
# Hooks of configs/examples/certificate/README.md.

before 'tally verify' enter_folder_of_files

enter_folder_of_files() { cd configs/examples/certificate || return; }
