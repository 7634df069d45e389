import{a}from"./chunk-JT7STHSG.js";import"./chunk-6JNIGV2E.js";import"./chunk-MME5VQSH.js";import"./chunk-C46QT5ZC.js";import"./chunk-SQE76S5B.js";export{a as open};
