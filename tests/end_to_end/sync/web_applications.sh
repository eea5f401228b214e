# shellcheck shell=bash disable=SC2154 # shares variables with `applications`
# Scenarios of `applications` with the programs of MediaWiki and Roundcube. They run only if they are named.

# unpack_packages NAME...: downloads them once, below the build directory, and sets unpacked to their root folder.
# They are not installed, because that would start a web server.
unpack_packages() {
  unpacked=$(realpath "${tally%/*}/..")/debian/$1
  mkdir -p "${unpacked%/*}"
  (
    flock 9
    [ ! -e "$unpacked/complete" ] || exit 0
    rm -rf "$unpacked"
    expect 0 apt-get download "$@"
    for package in ./*.deb; do expect 0 dpkg -x "$package" "$unpacked"; done
    touch "$unpacked/complete"
  ) 9> "$unpacked.lock" || fail "cannot unpack $*"
}

# --- MediaWiki on PostgreSQL. It reads the keys of new rows with lastval(), so the capture must not change that value.

# wiki SIDE SCRIPT ARGUMENT...: a maintenance script, in the database of that side.
wiki() { MW_CONFIG_FILE=$PWD/$1/LocalSettings.php php "$unpacked/usr/share/mediawiki/maintenance/$2.php" "${@:3}"; }
write_page() { expect 0 wiki hq edit --user Admin "$1" <<< "$2"; }
# page_is SIDE TITLE TEXT
page_is() {
  expect 0 wiki "$1" getText "$2"
  [ "$(< "$scratch/out")" = "$3" ] || fail "at $1, the page $2 has the text: $(< "$scratch/out"), not: $3"
}

install_mediawiki() {
  unpack_packages mediawiki mediawiki-classes
  mkdir "${sides[@]}"
  expect 0 wiki hq install --dbtype postgres --dbserver "$scratch/pg" --dbname "${shared}_hq" --dbuser erp --dbpass unused \
    --confpath hq --skins '' --pass 'only for this test' Wiki Admin
  sed "s/${shared}_hq/${shared}_coop/" hq/LocalSettings.php > coop/LocalSettings.php
  "$postgres_bin/pg_dump" -h "$scratch/pg" -U erp --schema-only "${shared}_hq" | at coop postgresql_script > /dev/null
  write_page Old 'Written before the adoption.'
}

edit_some_page() { wiki hq edit --user Admin "Page $((RANDOM % 20))" <<< "[[Page $((RANDOM % 20))]] at $SECONDS" && wiki hq runJobs; }
mediawiki_fails_over() {
  install_mediawiki
  at hq db 'alter table mediawiki.searchindex replica identity using index si_page' # as adopt asks
  # Each edit deletes rows of these, so a fast machine would exceed max_deletes.
  other_load=edit_some_page fail_over --cleaned mediawiki.job,mediawiki.objectcache,mediawiki.pagelinks,mediawiki.searchindex
  at coop db_is 'select count(*) > 10 from mediawiki.revision' t || fail "MediaWiki has done too little: $(tail load.log)"
}

mediawiki() {
  local side
  install_mediawiki
  share --capture triggers
  for side in "${sides[@]}"; do run_sync "$side"; done

  write_page Edited 'A first text about [[Old]]. [[Category:Drafts]]'
  page_is hq Edited 'A first text about [[Old]]. [[Category:Drafts]]'
  write_page Source 'This page moves.'
  write_page Deleted 'This page goes away. [[Category:Drafts]]'
  write_page 北京 '中文的页面'
  write_page Edited 'A second text about [[北京]].'
  expect 0 wiki hq moveBatch <<< 'Source|Target'
  expect 0 wiki hq deleteBatch <<< Deleted
  # Not all jobs: if the partner lags and gets the deletes together, it pauses, because they empty a table (R4.3).
  expect 0 wiki hq runJobs --maxjobs 5
  become_equal

  for side in "${sides[@]}"; do
    page_is "$side" Old 'Written before the adoption.'
    page_is "$side" Edited 'A second text about [[北京]].'
    page_is "$side" 北京 '中文的页面'
    page_is "$side" Target 'This page moves.'
    page_is "$side" Source '#REDIRECT [[Target]]'
    expect 1 wiki "$side" getText Deleted
    err_has 'does not exist'
  done
  become_equal
  stop_syncs
}

# --- Roundcube on MariaDB. Its upgrade drops foreign keys, converts the character sets, and adds the keys again.

# The package has no old schema. So this takes the present one back to the version 2018021600, from before Roundcube 1.4.
create_old_roundcube() {
  local sql=$unpacked/usr/share/roundcube/SQL
  sed 's/utf8mb4/utf8mb3/g; s/ROW_FORMAT=DYNAMIC//; s/\(language. varchar\)(16)/\1(5)/' "$sql/mysql.initial.sql" | mariadb_script
  db "drop table responses, collected_addresses, filestore; update system set value = '2018021600'"
  mariadb_script < "$sql/mysql/2018021600.sql"
}

upgrade_roundcube() {
  local home=$unpacked/usr/share/roundcube
  echo "<?php \$config['db_dsnw'] = 'mysql://tally@unix($scratch/maria/socket)/$db_name'; \$config['log_driver'] = 'stdout';" > config.inc.php
  cp "$unpacked/etc/roundcube/defaults.inc.php" .
  sed "s|/var/lib/roundcube/|$home/|" "$home/bin/updatedb.sh" > updatedb.php # Debian has fixed the path
  ROUNDCUBE_CONFIG_DIR=$PWD expect 0 php updatedb.php --package roundcube --dir "$home/SQL"
  out_has '(2020020101)... [OK]' '(2022081200)... [OK]'
}

# The definitions of the application's tables, with their columns, indexes and foreign keys.
table_definitions() {
  db "$(db 'show tables' | sed '/^tally_/d; s/.*/show create table `&`;/')" | sed 's/ AUTO_INCREMENT=[0-9]*//; s/\\n/\n/g'
}

is_backfilled() { [[ $("$tally" sql -o csv "select context from $shared.filestore" 2>&1) == *enigma* ]]; }

roundcube() {
  local side
  unpack_packages roundcube-core
  new_database "${shared}_plain" # never has a capture
  for side in plain "${sides[@]}"; do at "$side" create_old_roundcube; done
  at hq db "insert into users (user_id, username, mail_host, language) values (1, 'li', 'mail', 'zh_CN'), (2, 'ann', 'mail', 'en_US');
    insert into identities (user_id, name, email) values (1, '李', 'li@example.org'), (2, 'Ann', 'ann@example.org');
    insert into contacts (contact_id, user_id, email) values (1, 1, 'ann@example.org'), (2, 2, 'li@example.org');
    insert into contactgroups (contactgroup_id, user_id, name) values (1, 1, 'work'), (2, 2, 'work');
    insert into contactgroupmembers (contactgroup_id, contact_id) values (1, 1), (2, 2);
    insert into filestore (user_id, filename, mtime, data) values (1, 'keys', 1, 'one'), (2, 'keys', 2, 'two')"
  share --except system # it has the version of the local schema
  for side in "${sides[@]}"; do run_sync "$side"; done

  at plain upgrade_roundcube
  at plain table_definitions > plain.schema
  file_has plain.schema 'FOREIGN KEY'
  for side in "${sides[@]}"; do
    at "$side" upgrade_roundcube
    at "$side" table_definitions | diff plain.schema - || fail "the capture has changed the upgrade at $side"
  done

  at hq on 1 status
  out_has responses collected_addresses context
  at hq on 0 draft
  vote "$shared-2.lua"
  each_side on 0 accept --yes
  soon is_backfilled # so the triggers are replaced, which would pause a pending delete (R7.6)
  # These need the new table, the wider column, the new character set, and the new foreign keys.
  at hq db "insert into responses (user_id, name, data) values (1, 'thanks', '谢谢'), (2, 'thanks', 'Thank you');
    update users set language = 'zh_Hans_CN' where user_id = 1; update identities set name = '𠮷' where user_id = 1;
    delete from users where user_id = 2"
  # The upgrade has rewritten all tables, so `status` asks for a comparison. `run` would spread it over minutes.
  soon dumps_agree
  each_side on 0 verify
  become_equal
  at coop db_gives 'select language, identities.name, context, responses.data
    from users join identities using (user_id) join filestore using (user_id) join responses using (user_id)' 'zh_Hans_CN|𠮷|enigma|谢谢'
  chain_gives "select count(*) from $shared.contactgroupmembers" 1
  chain_gives "select context from $shared.filestore" enigma
  stop_syncs
}
