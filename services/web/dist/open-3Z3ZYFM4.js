import{a}from"./chunk-MOLYQ4AJ.js";import"./chunk-IT5XOOS2.js";import"./chunk-DQTWK3ZK.js";import"./chunk-TBSQQKED.js";import"./chunk-SQE76S5B.js";export{a as open};
